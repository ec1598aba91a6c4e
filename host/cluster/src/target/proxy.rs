//! Proxy selection: the cluster's `proxy-url`, or else the environment variables as Go interprets them
//! (golang.org/x/net/http/httpproxy): `HTTPS_PROXY` or `HTTP_PROXY` depending on the scheme, and `NO_PROXY`. Loopback
//! addresses bypass a proxy from the environment.

use std::net::IpAddr;

use http::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use ipnet::IpNet;
use kperf_engine::config::{Proxy, ProxyKind};

use crate::target::{
    environment::Environment, error::TargetError, known_credentials,
    server_flags::with_default_scheme,
};

/// Returns the proxy for `server`, and the proxy's URL for kube's own client.
pub(crate) fn select_proxy(
    environment: &Environment,
    proxy_url: Option<&str>,
    server: &Uri,
    origin: &str,
) -> Result<Option<(Proxy, Uri)>, TargetError> {
    let configured = match proxy_url {
        Some(url) => Some(("proxy-url", url)),
        None => from_environment(environment, server),
    };
    let Some((key, url)) = configured else {
        return Ok(None);
    };
    let matcher = Matcher::builder().all(url.to_owned()).build_lossy();
    let proxy = matcher
        .intercept(server)
        .and_then(|intercept| from_intercept(&intercept));
    let proxy_uri = with_default_scheme(url, "http").parse();
    let (Some(proxy), Ok::<Uri, _>(proxy_uri)) = (proxy, proxy_uri) else {
        // The message omits the value, which may contain a password.
        return Err(TargetError::Setting {
            origin: origin.into(),
            key: key.into(),
            reason: "invalid proxy URL: expected http://[USER:PASSWORD@]HOST:PORT or socks5://HOST:PORT (https:// proxies are not supported)".into(),
        });
    };
    let authority = proxy_uri
        .authority()
        .map_or("", |authority| authority.as_str());
    if let Some((userinfo, _)) = authority.rsplit_once('@') {
        known_credentials::register_userinfo("the password for the proxy", userinfo);
    }
    Ok(Some((proxy, proxy_uri)))
}

/// Returns the name and value of the proxy variable that applies to `server`.
fn from_environment<'a>(
    environment: &'a Environment,
    server: &Uri,
) -> Option<(&'static str, &'a str)> {
    let (port, variable, url) = match server.scheme_str() {
        Some("http") => (80, "HTTP_PROXY", &environment.http_proxy),
        _ => (443, "HTTPS_PROXY", &environment.https_proxy),
    };
    let configured = match (url, &environment.all_proxy) {
        (Some(url), _) => (variable, url.as_str()),
        (None, Some(url)) => ("ALL_PROXY", url.as_str()),
        (None, None) => return None,
    };
    let host = strip_brackets(server.host().unwrap_or_default());
    let port = server.port_u16().unwrap_or(port);
    let no_proxy = environment.no_proxy.as_deref().unwrap_or_default();
    (!is_loopback(host) && !matches_no_proxy(no_proxy, host, port)).then_some(configured)
}

/// True if `NO_PROXY` matches the server. An entry is `*`, a CIDR range, or an address or domain with an optional port.
fn matches_no_proxy(no_proxy: &str, host: &str, port: u16) -> bool {
    let host = host.to_ascii_lowercase();
    let address = host.parse::<IpAddr>().ok();
    no_proxy.split(',').any(|entry| {
        let entry = entry.trim().to_ascii_lowercase();
        if entry == "*" {
            return true;
        }
        if let Ok(range) = entry.parse::<IpNet>() {
            return address.is_some_and(|address| range.contains(&address));
        }
        // An IPv6 address without brackets has colons, but no port.
        let (name, entry_port) = match entry.rsplit_once(':') {
            Some((name, entry_port)) if name.ends_with(']') || !name.contains(':') => {
                (strip_brackets(name), entry_port)
            }
            _ => (entry.as_str(), ""),
        };
        if name.is_empty() || !(entry_port.is_empty() || entry_port == port.to_string()) {
            return false;
        }
        if let Some(address) = address {
            return name.parse() == Ok(address);
        }
        // `.example.com` and `*.example.com` do not match `example.com` itself.
        match name.strip_prefix('*').unwrap_or(name).strip_prefix('.') {
            Some(domain) => is_subdomain(&host, domain),
            None => host == name || is_subdomain(&host, name),
        }
    })
}

fn is_subdomain(host: &str, domain: &str) -> bool {
    let prefix = host.strip_suffix(domain);
    prefix.is_some_and(|prefix| prefix.ends_with('.'))
}

fn from_intercept(intercept: &Intercept) -> Option<Proxy> {
    let address = intercept.uri();
    let (kind, port) = match address.scheme_str() {
        Some("http") => {
            let authorization = intercept.basic_auth().cloned();
            (ProxyKind::Http { authorization }, 80)
        }
        Some("socks5" | "socks5h") => {
            let credentials = intercept.raw_auth();
            let credentials = credentials.map(|(user, password)| (user.into(), password.into()));
            (ProxyKind::Socks5 { credentials }, 1080)
        }
        _ => return None,
    };
    Some(Proxy {
        host: strip_brackets(address.host()?).to_owned(),
        port: address.port_u16().unwrap_or(port),
        kind,
    })
}

/// Formats `HOST:PORT` as in a URL, with brackets around an IPv6 address.
pub(crate) fn authority(host: &str, port: u16) -> String {
    if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// Removes the brackets around an IPv6 address.
pub(crate) fn strip_brackets(host: &str) -> &str {
    host.trim_start_matches('[').trim_end_matches(']')
}

/// True if the host is `localhost` or a loopback address, for which no proxy is used.
pub fn is_loopback(host: &str) -> bool {
    let host = strip_brackets(host);
    host.eq_ignore_ascii_case("localhost")
        || host
            .parse::<IpAddr>()
            .is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests;
