use super::*;

fn pick(
    environment: &Environment,
    url: Option<&str>,
    server: &str,
) -> Result<Option<Proxy>, String> {
    choose(environment, url, &server.parse().unwrap(), "cluster \"c\"")
        .map(|found| found.map(|(proxy, _)| proxy))
        .map_err(|error| error.to_string())
}

fn variables(https: &str, no: &str) -> Environment {
    Environment {
        https_proxy: Some(https.into()),
        no_proxy: Some(no.into()),
        ..Environment::default()
    }
}

#[test]
fn the_clusters_proxy_wins_and_keeps_its_password_to_itself() {
    let environment = variables("http://other:1", "*");
    let proxy = pick(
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
    let shown = format!("{proxy:?}");
    assert!(
        !shown.contains("bWU6") && !shown.contains("s3cret"),
        "{shown}"
    );
}

/// The expected values come from golang.org/x/net/http/httpproxy 0.65.
#[test]
fn the_environment_is_read_as_go_reads_it() {
    for (exceptions, server, proxied) in [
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
        let found = pick(&variables("proxy:3128", exceptions), None, server).unwrap();
        assert_eq!(found.is_some(), proxied, "{exceptions} {server}");
    }
    // HTTPS_PROXY does not apply to plain HTTP.
    let plain = pick(&variables("proxy:3128", ""), None, "http://192.0.2.1");
    assert!(plain.unwrap().is_none());
    // An invalid proxy URL is ignored if the proxy is not needed.
    let direct = pick(&variables("ftp://proxy", "*"), None, "https://a");
    assert!(direct.unwrap().is_none());
}

#[test]
fn socks_proxies_get_the_servers_name() {
    let url = "socks5://me:s3cret@proxy";
    let proxy = pick(&Environment::default(), Some(url), "https://a").unwrap();
    let proxy = proxy.unwrap();
    assert_eq!((proxy.host.as_str(), proxy.port), ("proxy", 1080));
    let ProxyKind::Socks5 { credentials } = &proxy.kind else {
        panic!("{proxy:?}")
    };
    let expected = ("me".to_owned(), "s3cret".to_owned());
    assert_eq!(credentials.as_ref(), Some(&expected));
}

#[test]
fn other_kinds_of_proxies_are_refused_without_repeating_the_url() {
    for url in [
        "https://me:s3cret@proxy",
        "ftp://me:s3cret@proxy",
        "http://me:s3cret@",
    ] {
        let message = pick(&Environment::default(), Some(url), "https://a").unwrap_err();
        assert!(message.contains("cluster \"c\": proxy-url"), "{message}");
        assert!(!message.contains("s3cret"), "{message}");
        let message = pick(&variables(url, ""), None, "https://a").unwrap_err();
        assert!(message.contains("HTTPS_PROXY"), "{message}");
        assert!(!message.contains("s3cret"), "{message}");
    }
}
