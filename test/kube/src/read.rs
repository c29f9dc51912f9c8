//! A GET without kubectl, whose start costs about 100 ms of CPU time. The fixture polls `/readyz` with it.

use std::error::Error;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use crate::ApiServer;

const TIMEOUT: Duration = Duration::from_secs(60);

impl ApiServer {
    /// The body of the admin's GET. Any status but 200 is an error.
    pub(crate) fn get(&self, path: &str) -> Result<String, Box<dyn Error>> {
        let socket = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port))?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_nodelay(true)?;
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_file_iter(self.path("certs/apiserver.crt"))? {
            roots.add(certificate?)?;
        }
        let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let connection = ClientConnection::new(Arc::new(config), Ipv4Addr::LOCALHOST.into())?;
        let mut stream = StreamOwned::new(connection, socket);
        // An HTTP/1.0 response is not chunked, and ends with the connection.
        let request = format!("GET {path} HTTP/1.0\r\nAuthorization: Bearer token-admin\r\n\r\n");
        stream.write_all(request.as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        match response.split_once("\r\n\r\n") {
            Some((head, body)) if head.starts_with("HTTP/1.0 200 ") => Ok(body.to_owned()),
            _ => Err(response.into()),
        }
    }
}
