//! The Unix socket: it accepts the plugin's connections, and runs each request in its own task.

use std::io;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cni_protocol::{Reply, Request};
use tokio::net::UnixListener;
use tokio::time::{Instant, sleep};

use crate::node::Node;
use crate::plugin::{Plugin, out_of_order};
use crate::{attach, detach};

/// Creates the socket, replacing that of an earlier process.
pub(crate) fn listen(path: &Path) -> io::Result<UnixListener> {
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory)?;
    }
    if std::fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket()) {
        std::fs::remove_file(path)?;
    }
    let listener = UnixListener::bind(path)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600))?;
    Ok(listener)
}

/// Serves connections from root.
pub(crate) async fn serve(node: Arc<Node>, listener: UnixListener) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) if stream.peer_cred().is_ok_and(|peer| peer.uid() == 0) => {
                tokio::spawn(handle(Arc::clone(&node), Plugin::new(stream)));
            }
            Ok(_) => tracing::warn!("refused a CNI connection from a user other than root"),
            Err(error) => {
                tracing::warn!(%error, "cannot accept a CNI connection");
                sleep(Duration::from_secs(1)).await;
            }
        }
    }
}

async fn handle(node: Arc<Node>, mut plugin: Plugin) {
    let request = match plugin.receive().await {
        Ok(request) => request,
        Err(failure) => return plugin.finish(&Reply::Failed(failure)).await,
    };
    let (start, done) = (Instant::now(), |()| Reply::Done);
    let (command, result) = match request {
        Request::Add { sandbox, pod } => {
            let name = format!("{}/{}", pod.namespace, pod.name);
            let namespace = pod.namespace.clone();
            let result = attach::add(&node, &mut plugin, &sandbox, pod).await;
            let error = result.as_ref().err();
            node.failures
                .send_modify(|all| all.record(&namespace, error, Instant::now()));
            let result = result.map_err(|error| error.failure().clone());
            let (container, took) = (sandbox.container_id, start.elapsed());
            match &result {
                Ok(_) => tracing::info!(pod = name, container, ?took, "attached the pod"),
                Err(error) => {
                    tracing::warn!(pod = name, container, %error, "cannot attach the pod")
                }
            }
            ("ADD", result)
        }
        Request::Del { sandbox } => ("DEL", detach::del(&node, &sandbox).await.map(done)),
        Request::Check { sandbox } => ("CHECK", attach::check(&node, &sandbox).await),
        Request::Gc { valid } => ("GC", detach::gc(&node, valid).await),
        Request::Status => ("STATUS", node.status().map(done)),
        Request::Connect => return plugin.finish(&Reply::Failed(out_of_order())).await,
    };
    let label = if result.is_ok() { "success" } else { "failure" };
    let histogram = node.metrics.requests.with_label_values(&[command, label]);
    histogram.observe(start.elapsed().as_secs_f64());
    plugin.finish(&result.unwrap_or_else(Reply::Failed)).await;
}
