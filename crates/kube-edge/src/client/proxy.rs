//! Selects the proxy for an API server by kubectl's rules. No I/O.
//!
//! The kubeconfig's `proxy-url` always applies. Otherwise `HTTPS_PROXY` applies, unless the server is on loopback or in `NO_PROXY`.
//! The `http-proxy` feature of `kube` is not used, because it compares `NO_PROXY` with the proxy's address instead of the server's.

use std::net::IpAddr;

use http::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};

use super::ClientError;

/// An HTTP or SOCKS5 proxy, with its credentials.
#[derive(Debug, Clone)]
pub(super) struct Proxy(pub(super) Intercept);

impl Proxy {
    /// `configured` is what `kube` found: the kubeconfig's `proxy-url`, or else `HTTPS_PROXY`.
    pub(super) fn select(
        server: &Uri,
        configured: Option<&Uri>,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, ClientError> {
        let Some(configured) = configured else {
            return Ok(None);
        };
        let either_case = |name: &str| {
            let set = |name: &str| variable(name).filter(|value| !value.is_empty());
            set(name).or_else(|| set(&name.to_lowercase()))
        };
        let environment = either_case("HTTPS_PROXY").and_then(|url| url.parse::<Uri>().ok());
        let origin = if environment.as_ref() == Some(configured) {
            if is_exempt(server, &either_case("NO_PROXY").unwrap_or_default()) {
                return Ok(None);
            }
            "HTTPS_PROXY"
        } else {
            "the kubeconfig's proxy-url"
        };
        let matcher = Matcher::builder().all(configured.to_string()).build();
        let scheme = configured.scheme_str().unwrap_or("http");
        match (scheme, matcher.intercept(server)) {
            ("http" | "socks5" | "socks5h", Some(proxy)) => Ok(Some(Self(proxy))),
            _ => Err(ClientError::Proxy {
                origin,
                found: format!("{scheme}://{}", configured.host().unwrap_or_default()),
            }),
        }
    }
}

fn is_exempt(server: &Uri, no_proxy: &str) -> bool {
    let host = server.host().unwrap_or_default().trim_matches(['[', ']']);
    if host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()) {
        return true;
    }
    // The matcher knows domains, addresses and CIDRs, but not Go's `*.domain` and `host:port`.
    let port = format!(":{}", server.port_u16().unwrap_or(443));
    let entries: Vec<&str> = no_proxy
        .split(',')
        .map(str::trim)
        .map(|entry| entry.strip_prefix("*.").unwrap_or(entry))
        .map(|entry| entry.strip_suffix(&port).unwrap_or(entry))
        .map(|entry| entry.trim_matches(['[', ']']))
        .filter(|entry| !entry.is_empty())
        .collect();
    let matcher = Matcher::builder()
        .https("http://proxy")
        .no(entries.join(","));
    entries.contains(&"*") || matcher.build().intercept(server).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROXY: &str = "http://proxy.example:3128";

    fn selected(server: &str, configured: &str, no_proxy: &str) -> Result<bool, ClientError> {
        let variable = |name: &str| match name {
            "https_proxy" => Some(PROXY.to_owned()),
            "NO_PROXY" => Some(no_proxy.to_owned()),
            _ => None,
        };
        let (server, configured) = (server.parse().unwrap(), configured.parse().unwrap());
        Proxy::select(&server, Some(&configured), variable).map(|proxy| proxy.is_some())
    }

    #[test]
    fn no_proxy_is_compared_with_the_api_server() {
        for (server, no_proxy, proxied) in [
            ("https://api.lab.example:6443", "", true),
            ("https://api.lab.example:6443", "proxy.example", true),
            ("https://api.lab.example:6443", "api.lab.example:443", true),
            (
                "https://api.lab.example:6443",
                "api.lab.example:6443",
                false,
            ),
            ("https://api.lab.example:6443", "a, .lab.example,", false),
            ("https://api.lab.example:6443", "*.lab.example", false),
            ("https://10.1.2.3:6443", "10.0.0.0/8", false),
            ("https://10.1.2.3:6443", "10.2.0.0/16", true),
            ("https://10.1.2.3:6443", "*", false),
            ("https://[fd00::1]:6443", "[fd00::1]:6443", false),
            ("https://127.0.0.1:6443", "", false),
            ("https://localhost:6443", "", false),
        ] {
            let found = selected(server, PROXY, no_proxy).unwrap();
            assert_eq!(found, proxied, "{server} with NO_PROXY={no_proxy}");
        }
    }

    #[test]
    fn the_kubeconfig_proxy_ignores_no_proxy() {
        assert!(selected("https://localhost:6443", "socks5://localhost:1080", "*").unwrap());
    }

    #[test]
    fn an_unsupported_proxy_is_named_without_its_password() {
        let error = selected("https://api:6443", "ftp://me:secret@gate:21", "").unwrap_err();
        assert_eq!(
            error.to_string(),
            "cannot use the proxy in the kubeconfig's proxy-url: expected http://HOST:PORT or socks5://HOST:PORT, found ftp://gate"
        );
    }
}
