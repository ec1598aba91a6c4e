use super::*;

fn select(
    environment: &Environment,
    url: Option<&str>,
    server: &str,
) -> Result<Option<Proxy>, String> {
    select_proxy(environment, url, &server.parse().unwrap(), "cluster \"c\"")
        .map(|selected| selected.map(|(proxy, _)| proxy))
        .map_err(|error| error.to_string())
}

fn proxy_environment(https_proxy: &str, no_proxy: &str) -> Environment {
    Environment {
        https_proxy: Some(https_proxy.into()),
        no_proxy: Some(no_proxy.into()),
        ..Environment::default()
    }
}

#[test]
fn cluster_proxy_url_overrides_environment_and_redacts_password() {
    let environment = proxy_environment("http://other:1", "*");
    let proxy = select(
        &environment,
        Some("http://me:s3cret@proxy:3128"),
        "https://a:6443",
    )
    .unwrap()
    .unwrap();
    assert_eq!((proxy.host.as_str(), proxy.port), ("proxy", 3128));
    let ProxyKind::Http { authorization } = &proxy.kind else {
        panic!("{proxy:?}")
    };
    assert_eq!(authorization.as_ref().unwrap(), "Basic bWU6czNjcmV0");
    let debug_output = format!("{proxy:?}");
    assert!(
        !debug_output.contains("bWU6") && !debug_output.contains("s3cret"),
        "{debug_output}"
    );
}

/// The expected values come from golang.org/x/net/http/httpproxy 0.65.
#[test]
fn proxy_variables_match_go_semantics() {
    for (no_proxy, server, proxied) in [
        ("*", "https://192.0.2.1:6443", false),
        ("*.example.com", "https://api.example.com", false),
        ("*.example.com", "https://example.com", true),
        (".example.com", "https://api.example.com:6443", false),
        (".example.com", "https://example.com", true),
        ("example.com", "https://example.com", false),
        ("example.com", "https://api.example.com", false),
        ("example.com", "https://notexample.com", true),
        ("EXAMPLE.com", "https://Api.example.com", false),
        (
            "api.example.com:6443",
            "https://api.example.com:6443",
            false,
        ),
        ("api.example.com:6443", "https://api.example.com", true),
        ("api.example.com:443", "https://api.example.com", false),
        ("10.0.0.0/8", "https://10.1.2.3:6443", false),
        ("10.0.0.0/8", "https://11.1.2.3:6443", true),
        ("10.0.0.0/8", "https://10.example.com", true),
        ("192.0.2.1", "https://192.0.2.1:6443", false),
        ("192.0.2.1:443", "https://192.0.2.1:6443", true),
        ("192.0.2", "https://192.0.2.1:6443", true),
        ("fd00::/8", "https://[fd00::1]:6443", false),
        ("fd00::1", "https://[fd00::1]:6443", false),
        ("[fd00::1]:6443", "https://[fd00::1]:6443", false),
        ("[fd00::1]:6443", "https://[fd00::1]", true),
        ("a.example, , .internal,", "https://api.internal", false),
        ("a.example .internal", "https://api.internal", true),
        ("", "https://api.internal", true),
        ("", "https://localhost:6443", false),
        ("", "https://127.0.0.1:6443", false),
        ("", "https://[::1]:6443", false),
        (
            "localhost,127.0.0.1,10.96.0.0/12,.svc,.cluster.local",
            "https://kubernetes.default.svc",
            false,
        ),
    ] {
        let proxy = select(&proxy_environment("proxy:3128", no_proxy), None, server).unwrap();
        assert_eq!(proxy.is_some(), proxied, "{no_proxy} {server}");
    }
    // HTTPS_PROXY does not apply to plain HTTP.
    let plain = select(
        &proxy_environment("proxy:3128", ""),
        None,
        "http://192.0.2.1",
    );
    assert!(plain.unwrap().is_none());
    // An invalid proxy URL is ignored if the proxy is not needed.
    let direct = select(&proxy_environment("ftp://proxy", "*"), None, "https://a");
    assert!(direct.unwrap().is_none());
}

#[test]
fn parses_socks5_url_with_credentials_and_default_port() {
    let url = "socks5://me:s3cret@proxy";
    let proxy = select(&Environment::default(), Some(url), "https://a").unwrap();
    let proxy = proxy.unwrap();
    assert_eq!((proxy.host.as_str(), proxy.port), ("proxy", 1080));
    let ProxyKind::Socks5 { credentials } = &proxy.kind else {
        panic!("{proxy:?}")
    };
    let expected = ("me".to_owned(), "s3cret".to_owned());
    assert_eq!(credentials.as_ref(), Some(&expected));
}

#[test]
fn rejects_unsupported_proxy_url_without_leaking_password() {
    for url in [
        "https://me:s3cret@proxy",
        "ftp://me:s3cret@proxy",
        "http://me:s3cret@",
    ] {
        let message = select(&Environment::default(), Some(url), "https://a").unwrap_err();
        assert!(message.contains("cluster \"c\": proxy-url"), "{message}");
        assert!(!message.contains("s3cret"), "{message}");
        let message = select(&proxy_environment(url, ""), None, "https://a").unwrap_err();
        assert!(message.contains("HTTPS_PROXY"), "{message}");
        assert!(!message.contains("s3cret"), "{message}");
    }
}
