//! Tests every kind of target source, with real files, exec credential plugins and certificates.

use std::{
    fs,
    path::{Path, PathBuf},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use http::header::AUTHORIZATION;
use kperf_engine::config::ProxyKind;
use rcgen::{CertifiedKey, generate_simple_self_signed};
use tempfile::TempDir;

use super::*;
use crate::target::credentials::snapshot::CredentialSnapshot;

const SECRET: &str = "s3cret-value";

struct TestHome {
    directory: TempDir,
    environment: Environment,
}

impl TestHome {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let environment = Environment {
            home: Some(directory.path().to_owned()),
            service_account: directory.path().join("account"),
            ..Environment::default()
        };
        Self {
            directory,
            environment,
        }
    }

    fn write_file(&self, name: &str, content: &str) -> PathBuf {
        let path = self.directory.path().join(name);
        fs::write(&path, content).unwrap();
        path
    }

    fn write_script(&self, name: &str, body: &str) -> PathBuf {
        use std::os::unix::fs::PermissionsExt;
        let path = self.write_file(name, &format!("#!/bin/sh\n{body}\n"));
        fs::set_permissions(&path, fs::Permissions::from_mode(0o700)).unwrap();
        path
    }

    async fn resolve(&self, source: &TargetSource) -> Result<ResolvedTarget, String> {
        let result = resolve_in(&self.environment, source).await;
        // No message or `Debug` output may contain a secret.
        let output = match &result {
            Ok(resolved) => format!(
                "{resolved:?} {:?} {}",
                resolved.target,
                resolved.warnings.join(" ")
            ),
            Err(error) => format!("{error} {error:?}"),
        };
        assert!(!output.contains(SECRET), "{output}");
        assert!(!format!("{source:?}").contains(SECRET));
        result.map_err(|error| error.to_string())
    }

    async fn resolve_kubeconfig(
        &self,
        text: &str,
        context: Option<&str>,
    ) -> Result<ResolvedTarget, String> {
        let path = self.write_file("config", text);
        self.resolve(&TargetSource::Kubeconfig {
            path: Some(path),
            context: context.map(str::to_owned),
        })
        .await
    }
}

fn config(cluster: &str, user: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: dev\n\
         contexts: [{{name: dev, context: {{cluster: c, user: u, namespace: ns-1}}}}]\n\
         clusters: [{{name: c, cluster: {{{cluster}}}}}]\n\
         users: [{{name: u, user: {{{user}}}}}]\n"
    )
}

fn certificate() -> (String, String) {
    let CertifiedKey { cert, signing_key } =
        generate_simple_self_signed(vec!["localhost".into()]).unwrap();
    (cert.pem(), signing_key.serialize_pem())
}

const INSECURE: &str = "server: 'https://192.0.2.1:6443', insecure-skip-tls-verify: true";

fn authorization(resolved: &ResolvedTarget) -> Option<String> {
    let headers = resolved.target.headers.headers();
    let value = headers.get(AUTHORIZATION)?;
    assert!(value.is_sensitive());
    Some(value.to_str().unwrap().to_owned())
}

#[tokio::test]
async fn token_is_sent_as_bearer_header() {
    let resolved = TestHome::new()
        .resolve_kubeconfig(&config(INSECURE, &format!("token: {SECRET}")), None)
        .await
        .unwrap();
    assert_eq!(
        authorization(&resolved).unwrap(),
        format!("Bearer {SECRET}")
    );
    assert_eq!(resolved.target.url(), "https://192.0.2.1:6443");
    assert_eq!(resolved.namespace, "ns-1");
    assert!(
        resolved.description.contains("context \"dev\" of "),
        "{}",
        resolved.description
    );
    assert!(resolved.target.tls.is_some());
}

#[tokio::test]
async fn username_and_password_are_sent_as_basic_auth() {
    let resolved = TestHome::new()
        .resolve_kubeconfig(
            &config(INSECURE, &format!("username: me, password: {SECRET}")),
            None,
        )
        .await
        .unwrap();
    let expected = STANDARD.encode(format!("me:{SECRET}"));
    assert_eq!(
        authorization(&resolved).unwrap(),
        format!("Basic {expected}")
    );
}

#[tokio::test]
async fn token_file_with_relative_path_overrides_inline_token() {
    let home = TestHome::new();
    home.write_file("tok", &format!("{SECRET}\n"));
    let resolved = home
        .resolve_kubeconfig(&config(INSECURE, "tokenFile: tok, token: other"), None)
        .await
        .unwrap();
    assert_eq!(
        authorization(&resolved).unwrap(),
        format!("Bearer {SECRET}")
    );
}

/// client-go: `tools/clientcmd/client_config.go`, `transport/round_trippers.go`, `plugin/pkg/client/auth/exec/exec.go`.
#[tokio::test]
async fn credential_precedence_matches_kubectl() {
    let home = TestHome::new();
    let (certificate, key) = certificate();
    home.write_file("user.pem", &certificate);
    home.write_file("user.key", &key);
    let exec = exec(Path::new("/nowhere"), "");
    let files = "client-certificate: user.pem, client-key: user.key";
    for (user, header, has_certificate) in [
        ("tokenFile: nowhere, token: t", Some("Bearer t"), false),
        ("client-key: nowhere, token: t", Some("Bearer t"), false),
        ("client-key-data: '%', token: t", Some("Bearer t"), false),
        ("username: me", Some("Basic bWU6"), false),
        ("username: me, token: t", Some("Bearer t"), false),
        (&format!("token: t, {exec}"), Some("Bearer t"), false),
        (&format!("{files}, {exec}"), None, true),
        (
            "token: t, auth-provider: {name: azure}",
            Some("Bearer t"),
            false,
        ),
    ] {
        let resolved = home.resolve_kubeconfig(&config(INSECURE, user), None).await;
        let resolved = resolved.unwrap();
        assert_eq!(authorization(&resolved).as_deref(), header, "{user}");
        let tls = resolved.target.tls.unwrap().config;
        let certificates = &tls.client_auth_cert_resolver;
        assert_eq!(certificates.has_certs(), has_certificate, "{user}");
    }
}

#[tokio::test]
async fn loads_client_certificate_from_files_or_inline_data() {
    let home = TestHome::new();
    let (certificate, key) = certificate();
    home.write_file("ca.pem", &certificate);
    home.write_file("user.pem", &certificate);
    home.write_file("user.key", &key);
    let resolved = home
        .resolve_kubeconfig(
            &config(
                "server: 'https://localhost', certificate-authority: ca.pem",
                "client-certificate: user.pem, client-key: user.key",
            ),
            None,
        )
        .await
        .unwrap();
    assert!(
        resolved
            .target
            .tls
            .as_ref()
            .unwrap()
            .config
            .client_auth_cert_resolver
            .has_certs()
    );
    assert_eq!(resolved.target.port, 443);
    assert!(resolved.target.headers.headers().is_empty());

    let resolved = home
        .resolve_kubeconfig(
            &config(
                &format!(
                    "server: 'https://localhost', certificate-authority-data: {}, tls-server-name: other.example",
                    STANDARD.encode(&certificate)
                ),
                &format!(
                    "client-certificate-data: {}, client-key-data: {}",
                    STANDARD.encode(&certificate),
                    STANDARD.encode(&key)
                ),
            ),
            None,
        )
        .await
        .unwrap();
    let tls = resolved.target.tls.unwrap();
    assert!(tls.config.client_auth_cert_resolver.has_certs());
    assert_eq!(tls.server_name.to_str(), "other.example");
}

fn exec(command: &Path, extra: &str) -> String {
    format!(
        "exec: {{apiVersion: client.authentication.k8s.io/v1, interactiveMode: Never, command: {}, \
         args: [--secret={SECRET}], env: [{{name: PLUGIN_SECRET, value: {SECRET}}}]{extra}}}",
        command.display()
    )
}

fn exec_credential(status: &str) -> String {
    format!(
        r#"{{"apiVersion":"client.authentication.k8s.io/v1","kind":"ExecCredential","status":{{{status}}}}}"#
    )
}

#[tokio::test]
async fn exec_plugin_returning_token_runs_once() {
    let home = TestHome::new();
    let runs = home.directory.path().join("runs");
    let json = exec_credential(r#""token":"'"$PLUGIN_SECRET"'""#);
    let plugin = home.write_script(
        "plugin",
        &format!("echo run >> {}\necho '{json}'", runs.display()),
    );
    let resolved = home
        .resolve_kubeconfig(&config(INSECURE, &exec(&plugin, "")), None)
        .await
        .unwrap();
    assert_eq!(
        authorization(&resolved).unwrap(),
        format!("Bearer {SECRET}")
    );
    assert_eq!(fs::read_to_string(runs).unwrap().lines().count(), 1);
}

/// client-go: `isInteractive` in `plugin/pkg/client/auth/exec/exec.go`.
#[tokio::test]
async fn exec_plugin_interactivity_depends_on_mode_and_terminal() {
    let mut home = TestHome::new();
    let info = home.directory.path().join("info");
    let plugin = home.write_script(
        "plugin",
        &format!(
            "echo \"$KUBERNETES_EXEC_INFO\" > {}\necho '{}'",
            info.display(),
            exec_credential(r#""token":"t""#)
        ),
    );
    for (mode, has_terminal, interactive) in [
        ("IfAvailable", true, true),
        ("IfAvailable", false, false),
        ("Never", true, false),
        ("Always", true, true),
        ("Always", false, false),
    ] {
        home.environment.has_terminal = has_terminal;
        let exec = exec(&plugin, "").replace("Never", mode);
        let resolved = home
            .resolve_kubeconfig(&config(INSECURE, &exec), None)
            .await;
        resolved.unwrap();
        let exec_info: serde_json::Value =
            serde_json::from_str(&fs::read_to_string(&info).unwrap()).unwrap();
        assert_eq!(exec_info["spec"]["interactive"], interactive, "{mode}");
    }
}

/// For a token without an expiry time, a 401 is the only sign that it has expired.
#[tokio::test]
async fn exec_plugin_runs_again_after_401() {
    let home = TestHome::new();
    let json = exec_credential(r#""token":"'"$(cat DIR/tok)"'""#);
    let json = json.replace("DIR", home.directory.path().to_str().unwrap());
    let plugin = home.write_script("plugin", &format!("echo '{json}'"));
    home.write_file("tok", "first");
    let resolved = home
        .resolve_kubeconfig(&config(INSECURE, &exec(&plugin, "")), None)
        .await
        .unwrap();
    home.write_file("tok", "second");
    assert_eq!(authorization(&resolved).unwrap(), "Bearer first");
    let headers = &resolved.target.headers;
    let rejected = headers.headers();
    while headers.on_unauthorized(&rejected) {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    assert_eq!(authorization(&resolved).unwrap(), "Bearer second");
}

#[tokio::test]
async fn certificate_version_changes_only_with_the_certificate() {
    for is_rotated in [false, true] {
        let home = TestHome::new();
        let write_certificate = || {
            let (certificate, key) = certificate();
            home.write_file("user.pem", &certificate);
            home.write_file("user.key", &key);
        };
        write_certificate();
        let user = "client-certificate: user.pem, client-key: user.key";
        let resolved = home.resolve_kubeconfig(&config(INSECURE, user), None).await;
        let target = resolved.unwrap().target;
        let resolver = &target
            .tls
            .as_ref()
            .unwrap()
            .config
            .client_auth_cert_resolver;
        let presented = || resolver.resolve(&[], &[]).unwrap().cert.clone();
        let (first, rejected) = (
            presented(),
            CredentialSnapshot::take(&*target.headers).await,
        );
        if is_rotated {
            write_certificate();
        }
        assert_eq!(rejected.renew(&*target.headers).await.is_some(), is_rotated);
        assert_eq!(presented() != first, is_rotated);
    }
}

#[tokio::test]
async fn exec_plugin_runs_again_for_expired_token() {
    let home = TestHome::new();
    let runs = home.directory.path().join("runs");
    let json =
        exec_credential(r#""token":"token-'"$n"'","expirationTimestamp":"2020-01-01T00:00:00Z""#);
    let plugin = home.write_script(
        "plugin",
        &format!(
            "echo run >> {0}\nn=$(grep -c run {0})\necho '{json}'",
            runs.display()
        ),
    );
    let resolved = home
        .resolve_kubeconfig(&config(INSECURE, &exec(&plugin, "")), None)
        .await
        .unwrap();
    assert_eq!(authorization(&resolved).unwrap(), "Bearer token-2");
}

#[tokio::test]
async fn uses_client_certificate_from_exec_plugin() {
    let home = TestHome::new();
    let (certificate, key) = certificate();
    let json = exec_credential(&format!(
        r#""clientCertificateData":{},"clientKeyData":{}"#,
        json_string(&certificate),
        json_string(&key)
    ));
    home.write_file("credential.json", &json);
    let plugin = home.write_script(
        "plugin",
        &format!("cat {}/credential.json", home.directory.path().display()),
    );
    let resolved = home
        .resolve_kubeconfig(&config(INSECURE, &exec(&plugin, "")), None)
        .await
        .unwrap();
    assert!(
        resolved
            .target
            .tls
            .unwrap()
            .config
            .client_auth_cert_resolver
            .has_certs()
    );
}

#[tokio::test]
async fn uses_both_token_and_certificate_from_exec_plugin() {
    let home = TestHome::new();
    let write_credential = |token: &str| {
        let (certificate, key) = certificate();
        let status = format!(
            r#""token":"{token}","clientCertificateData":{},"clientKeyData":{}"#,
            json_string(&certificate),
            json_string(&key)
        );
        home.write_file("credential.json", &exec_credential(&status));
    };
    write_credential("first");
    let script = format!("cat {}/credential.json", home.directory.path().display());
    let user = exec(&home.write_script("plugin", &script), "");
    let resolved = home
        .resolve_kubeconfig(&config(INSECURE, &user), None)
        .await;
    let resolved = resolved.unwrap();
    let tls = &resolved.target.tls.as_ref().unwrap().config;
    let presented = || tls.client_auth_cert_resolver.resolve(&[], &[]).unwrap();
    let first = presented();
    assert_eq!(authorization(&resolved).unwrap(), "Bearer first");

    write_credential("second");
    let headers = &*resolved.target.headers;
    let rejected = CredentialSnapshot::take(headers).await;
    assert!(rejected.renew(headers).await.is_some());
    assert_eq!(authorization(&resolved).unwrap(), "Bearer second");
    assert_ne!(presented().cert, first.cert);
}

fn json_string(text: &str) -> String {
    format!("\"{}\"", text.replace('\n', "\\n"))
}

#[tokio::test]
async fn exec_plugin_failures_name_command_and_cause() {
    let home = TestHome::new();
    let fails = home.write_script(
        "fails",
        "echo secret was $PLUGIN_SECRET | cut -c1-10 >&2\necho please log in >&2\nexit 3",
    );
    let silent = home.write_script("silent", "exit 4");
    let leaks = home.write_script("leaks", "echo \"not json: [$PLUGIN_SECRET\"");
    let empty = home.write_script(
        "empty",
        "echo '{\"apiVersion\":\"client.authentication.k8s.io/v1\",\"kind\":\"ExecCredential\"}'",
    );
    let expiry = home.write_script(
        "expiry",
        &format!(
            "echo '{}'",
            exec_credential(r#""token":"t","expirationTimestamp":"tomorrow""#)
        ),
    );
    home.write_file("unsendable", &exec_credential(r#""token":"a\u0007b""#));
    let broken = home.write_script(
        "broken",
        &format!("cat {}/unsendable", home.directory.path().display()),
    );
    let no_credentials = home.write_script("nothing", &format!("echo '{}'", exec_credential("")));
    let missing = home.directory.path().join("missing");
    for (plugin, expected) in [
        (fails, "please log in"),
        (silent, "exit status: 4"),
        (leaks, "did not print a valid ExecCredential"),
        (empty, "without status"),
        (expiry, "not in RFC 3339 format"),
        (broken, "not valid in an HTTP header"),
        (no_credentials, "neither a token nor a certificate"),
        (missing, "get-it-here"),
    ] {
        let text = config(INSECURE, &exec(&plugin, ", installHint: get-it-here"));
        let message = home.resolve_kubeconfig(&text, None).await.unwrap_err();
        assert!(message.contains(expected), "{message}");
        assert!(
            message.contains("context \"dev\": user \"u\": exec: "),
            "{message}"
        );
        assert!(message.contains(&plugin.display().to_string()), "{message}");
    }
}

#[tokio::test]
async fn removed_azure_auth_provider_suggests_kubelogin() {
    let message = TestHome::new()
        .resolve_kubeconfig(&config(INSECURE, "auth-provider: {name: azure}"), None)
        .await
        .unwrap_err();
    assert!(
        message.contains("auth-provider azure") && message.contains("kubelogin"),
        "{message}"
    );
}

#[tokio::test]
async fn impersonation_settings_are_sent_as_headers() {
    let resolved = TestHome::new()
        .resolve_kubeconfig(
            &config(
                INSECURE,
                "token: t, as: someone, as-groups: [a, b], as-uid: '7'",
            ),
            None,
        )
        .await
        .unwrap();
    let headers = resolved.target.headers.headers();
    assert_eq!(headers.get("impersonate-user").unwrap(), "someone");
    assert_eq!(headers.get("impersonate-uid").unwrap(), "7");
    assert_eq!(headers.get_all("impersonate-group").iter().count(), 2);
    assert_eq!(headers.get(AUTHORIZATION).unwrap(), "Bearer t");
}

#[tokio::test]
async fn normalises_server_urls() {
    for (server, url, tls) in [
        ("https://a.example", "https://a.example:443", true),
        ("https://a.example:6443/", "https://a.example:6443", true),
        (
            "https://a.example/k8s//clusters/c-1/",
            "https://a.example:443/k8s/clusters/c-1",
            true,
        ),
        (
            "https://[2001:db8::1]:6443",
            "https://[2001:db8::1]:6443",
            true,
        ),
        ("https://[::1]", "https://[::1]:443", true),
        ("http://127.0.0.1:8001", "http://127.0.0.1:8001", false),
        ("http://127.0.0.1", "http://127.0.0.1:80", false),
    ] {
        let cluster = if tls {
            format!("server: '{server}', insecure-skip-tls-verify: true")
        } else {
            format!("server: '{server}'")
        };
        let resolved = TestHome::new()
            .resolve_kubeconfig(&config(&cluster, "token: t"), None)
            .await
            .unwrap();
        assert_eq!(resolved.target.url(), url);
        assert_eq!(resolved.target.tls.is_some(), tls, "{server}");
    }
}

#[tokio::test]
async fn scheme_defaults_to_http_unless_tls_is_configured() {
    let plain = TestHome::new()
        .resolve_kubeconfig(&config("server: '127.0.0.1:8080'", ""), None)
        .await
        .unwrap();
    assert_eq!(plain.target.url(), "http://127.0.0.1:8080");
    let secure = TestHome::new()
        .resolve_kubeconfig(
            &config(
                "server: '127.0.0.1:6443', insecure-skip-tls-verify: true",
                "",
            ),
            None,
        )
        .await
        .unwrap();
    assert_eq!(secure.target.url(), "https://127.0.0.1:6443");
}

#[tokio::test]
async fn credentials_are_not_sent_over_plain_http() {
    let resolved = TestHome::new()
        .resolve_kubeconfig(
            &config(
                "server: 'http://192.0.2.1'",
                &format!("token: {SECRET}, as: me"),
            ),
            None,
        )
        .await
        .unwrap();
    let headers = resolved.target.headers.headers();
    assert!(headers.get(AUTHORIZATION).is_none());
    assert_eq!(headers.get("impersonate-user").unwrap(), "me");
    assert!(
        resolved
            .warnings
            .join(" ")
            .contains("not sent over plain http")
    );
}

#[tokio::test]
async fn uses_proxy_url_from_kubeconfig() {
    let resolved = TestHome::new()
        .resolve_kubeconfig(
            &config(
                &format!("{INSECURE}, proxy-url: 'http://me:{SECRET}@proxy:3128'"),
                "token: t",
            ),
            None,
        )
        .await
        .unwrap();
    let proxy = resolved.target.proxy.unwrap();
    assert_eq!((proxy.host.as_str(), proxy.port), ("proxy", 3128));
    let ProxyKind::Http { authorization } = proxy.kind else {
        panic!("{:?}", proxy.kind)
    };
    assert!(authorization.unwrap().is_sensitive());
    assert_eq!(resolved.config.proxy_url.unwrap().host(), Some("proxy"));
}

#[tokio::test]
async fn invalid_settings_report_file_context_and_key() {
    let home = TestHome::new();
    let (certificate, key) = certificate();
    let (other_certificate, _) = self::certificate();
    let encoded = STANDARD.encode(&certificate);
    home.write_file("cert.pem", &certificate);
    home.write_file("other.pem", &other_certificate);
    home.write_file("key.pem", &key);
    home.write_file("junk.pem", SECRET);
    for (cluster, user, expected) in [
        ("", "", "cluster \"c\": server: is missing"),
        ("server: ''", "", "server: is missing"),
        ("server: 'ftp://a'", "", "not an http:// or https:// URL"),
        ("server: 'https://a:b:c'", "", "server: is not a URL"),
        (
            "server: 'https://me:s3cret-value@a', insecure-skip-tls-verify: true",
            "",
            "user name or password",
        ),
        (
            "server: 'https://a?x=y', insecure-skip-tls-verify: true",
            "",
            "must not contain a query",
        ),
        (
            "server: 'https://a', certificate-authority-data: '%%'",
            "",
            "cluster \"c\": certificate-authority-data: is not base64",
        ),
        (
            "server: 'https://a', certificate-authority-data: aGVsbG8=",
            "",
            "certificate-authority-data: contains no PEM-encoded certificate",
        ),
        (
            "server: 'https://a', certificate-authority: nowhere.pem",
            "",
            "certificate-authority: cannot read",
        ),
        (
            "server: 'https://a', certificate-authority: junk.pem",
            "",
            "junk.pem contains no PEM-encoded certificate",
        ),
        (
            &format!("{INSECURE}, tls-server-name: 'a b'"),
            "",
            "tls-server-name: \"a b\" is neither",
        ),
        (
            &format!("{INSECURE}, proxy-url: 'https://p:1'"),
            "",
            "cluster \"c\": proxy-url",
        ),
        (
            INSECURE,
            "client-certificate: cert.pem",
            "user \"u\": client-key: is missing",
        ),
        (
            INSECURE,
            "client-certificate: cert.pem, client-key: junk.pem",
            "client-key: ",
        ),
        (
            INSECURE,
            &format!("client-certificate-data: {encoded}, client-key-data: s3cret-value"),
            "client-key-data: is not base64",
        ),
        (
            INSECURE,
            "client-certificate: other.pem, client-key: key.pem",
            "user \"u\": TLS: ",
        ),
        (
            INSECURE,
            "tokenFile: nowhere",
            "user \"u\": tokenFile: cannot read",
        ),
        (
            INSECURE,
            "token: \"s3cret-value\\nx\"",
            "user \"u\": token: cannot be sent",
        ),
        (INSECURE, "as: \"a\\nb\"", "user \"u\": as: cannot be sent"),
        (
            INSECURE,
            "exec: {command: s3cret-value, interactiveMode: s3cret-value}",
            "user \"u\": exec.interactiveMode: has an invalid value",
        ),
    ] {
        let message = home
            .resolve_kubeconfig(&config(cluster, user), None)
            .await
            .unwrap_err();
        assert!(
            message.contains(expected),
            "expected {expected:?} in {message:?}"
        );
        assert!(
            message.contains("config") && message.contains("context \"dev\""),
            "{message}"
        );
    }
}

#[tokio::test]
async fn selects_context_by_name_and_reports_unknown_names() {
    let home = TestHome::new();
    let text = "apiVersion: v1\nkind: Config\n\
        contexts:\n- {name: one, context: {cluster: c}}\n- {name: two, context: {cluster: gone}}\n- {name: three, context: {cluster: c, user: gone}}\n\
        clusters:\n- {name: c, cluster: {server: 'http://192.0.2.1'}}\n";
    let message = home.resolve_kubeconfig(text, None).await.unwrap_err();
    assert!(
        message.contains("current-context is not set; pass --context NAME (one, two,"),
        "{message}"
    );
    let message = home
        .resolve_kubeconfig(text, Some("four"))
        .await
        .unwrap_err();
    assert!(
        message.contains("context \"four\" does not exist; available: \"one\", \"two\""),
        "{message}"
    );
    let message = home
        .resolve_kubeconfig(text, Some("two"))
        .await
        .unwrap_err();
    assert!(
        message.contains("context \"two\": cluster \"gone\" does not exist; available: \"c\""),
        "{message}"
    );
    home.resolve_kubeconfig(text, Some("one")).await.unwrap();
    let resolved = home.resolve_kubeconfig(text, Some("three")).await.unwrap();
    assert!(resolved.warnings.join(" ").contains("user \"gone\""));
}

#[tokio::test]
async fn invalid_kubeconfig_errors_do_not_leak_content() {
    let home = TestHome::new();
    for text in [
        format!("users:\n- name: u\n  user: {{token: {SECRET}\n"),
        format!("users: {SECRET}\n"),
        format!("clusters:\n- name: [{SECRET}]\n"),
    ] {
        let message = home.resolve_kubeconfig(&text, None).await.unwrap_err();
        assert!(
            message.contains("config:") && message.contains("not a valid kubeconfig"),
            "{message}"
        );
    }
    let message = home.resolve_kubeconfig("", None).await.unwrap_err();
    assert!(message.contains("current-context is not set"), "{message}");
    let missing = TargetSource::Kubeconfig {
        path: Some(home.directory.path().join("nowhere")),
        context: None,
    };
    let message = home.resolve(&missing).await.unwrap_err();
    assert!(
        message.contains("kubeconfig: cannot read") && message.contains("nowhere"),
        "{message}"
    );
}

#[tokio::test]
async fn merges_kubeconfig_env_files_and_skips_missing_files() {
    let mut home = TestHome::new();
    let first = home.write_file(
        "a",
        "current-context: x\ncontexts:\n- {name: x, context: {cluster: c, user: u}}\n",
    );
    let second = home.write_file(
        "b",
        "current-context: z\nclusters:\n- {name: c, cluster: {server: 'https://192.0.2.1', insecure-skip-tls-verify: true}}\nusers:\n- {name: u, user: {token: t}}\n",
    );
    let absent = home.directory.path().join("absent");
    home.environment.kubeconfig = Some(std::env::join_paths([&first, &absent, &second]).unwrap());
    let source = TargetSource::Kubeconfig {
        path: None,
        context: None,
    };
    let resolved = home.resolve(&source).await.unwrap();
    assert_eq!(authorization(&resolved).unwrap(), "Bearer t");
    assert!(resolved.description.contains("context \"x\""));

    home.environment.kubeconfig = Some(absent.clone().into());
    let message = home.resolve(&source).await.unwrap_err();
    assert!(
        message.contains("absent, which does not exist"),
        "{message}"
    );
}

/// Generates up to three random kubeconfig files, with colliding names and missing or empty values.
fn random_kubeconfigs(seed: u64) -> Vec<String> {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut random = |bound: u64| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state >> 20) % bound
    };
    let count = 1 + random(3);
    let mut file = |number: u64| {
        let mut text = String::new();
        for (line, one_in) in [
            ("apiVersion: v1", 3),
            ("apiVersion: ''", 9),
            ("kind: Config", 2),
            ("preferences: {}", 3),
        ] {
            if random(one_in) == 0 && !text.starts_with("apiVersion") {
                text += &format!("{line}\n");
            }
        }
        match random(4) {
            0 => {}
            1 => text += "current-context: ''\n",
            _ => text += &format!("current-context: x{}\n", random(2)),
        }
        text += "contexts:\n";
        for name in (0..2).filter(|_| random(4) > 0).collect::<Vec<_>>() {
            let namespace = [
                "",
                ", namespace: ''",
                ", namespace: ns",
                ", namespace: null",
            ];
            let namespace = namespace[random(4) as usize];
            let (cluster, user) = (random(2), random(3));
            text += &format!(
                "- {{name: x{name}, context: {{cluster: c{cluster}, user: u{user}{namespace}}}}}\n"
            );
        }
        text += "clusters:\n";
        for name in (0..2).filter(|_| random(4) > 0).collect::<Vec<_>>() {
            let path = ["", "/", "/a/b"][random(3) as usize];
            text += &format!(
                "- {{name: c{name}, cluster: {{server: 'https://f{number}-c{name}.example{path}'}}}}\n"
            );
        }
        text += "users:\n";
        for name in (0..3).filter(|_| random(4) > 0).collect::<Vec<_>>() {
            let user = ["{}", "{token: T}", "{token: '', username: T}", "{as: T}"];
            let user = user[random(4) as usize].replace('T', &format!("f{number}-u{name}"));
            text += &format!("- {{name: u{name}, user: {user}}}\n");
        }
        text
    };
    (0..count).map(&mut file).collect()
}

/// The server, user and namespace must be the same as kubectl's.
#[test]
#[ignore = "needs kubectl"]
fn kubeconfig_merging_matches_kubectl() {
    const SEEDS: u64 = 16;
    kperf_test_support::require_programs(&["kubectl"]);
    let cases: Vec<_> = (0..SEEDS)
        .map(|seed| {
            let mut home = TestHome::new();
            let texts = random_kubeconfigs(seed);
            let numbered = texts.iter().enumerate();
            let files = numbered.map(|(number, text)| home.write_file(&number.to_string(), text));
            let list = std::env::join_paths(files).unwrap();
            let kubectl = std::process::Command::new("kubectl")
                .args(["config", "view", "--minify", "--raw", "-o", "json"])
                .env("KUBECONFIG", &list)
                .env("HOME", home.directory.path())
                .stdout(std::process::Stdio::piped())
                .stderr(std::process::Stdio::piped())
                .spawn()
                .unwrap();
            home.environment.kubeconfig = Some(list);
            (home, texts.join("---\n"), kubectl)
        })
        .collect();
    let mut usable = 0;
    for (home, texts, kubectl) in cases {
        let output = kubectl.wait_with_output().unwrap();
        let kubectl_view: serde_json::Value =
            serde_json::from_slice(&output.stdout).unwrap_or_default();
        let source = TargetSource::Kubeconfig {
            path: None,
            context: None,
        };
        let loaded = load(&home.environment, &source);
        let Some(server) = kubectl_view["clusters"][0]["cluster"]["server"].as_str() else {
            // Commands such as `kubectl get` continue without the user.
            let is_anonymous = String::from_utf8_lossy(&output.stderr).contains("locate user");
            assert_eq!(loaded.is_ok(), is_anonymous, "{texts}\n{output:?}");
            continue;
        };
        usable += 1;
        let config = loaded
            .unwrap_or_else(|error| panic!("{error}\n{texts}"))
            .config;
        let url: http::Uri = server.parse().unwrap();
        assert_eq!(config.cluster_url, url, "{texts}");
        let context = &kubectl_view["contexts"][0]["context"];
        let namespace = context["namespace"].as_str().unwrap_or("default");
        assert_eq!(config.default_namespace, namespace, "{texts}");
        let user = &kubectl_view["users"][0]["user"];
        let text = |key: &str| user[key].as_str().map(str::to_owned);
        let token = config.auth_info.token.as_ref();
        let token = token.map(|token| secrecy::ExposeSecret::expose_secret(token).to_owned());
        assert_eq!(token, text("token"), "{texts}");
        assert_eq!(config.auth_info.username, text("username"), "{texts}");
        assert_eq!(config.auth_info.impersonate, text("as"), "{texts}");
    }
    assert!(
        usable * 3 > SEEDS,
        "only {usable} of {SEEDS} kubeconfigs specify a server"
    );
}

#[tokio::test]
async fn resolves_in_cluster_service_account() {
    let mut home = TestHome::new();
    let (certificate, _) = certificate();
    let account_directory = home.environment.service_account.clone();
    let message = home.resolve(&TargetSource::InCluster).await.unwrap_err();
    assert!(
        message.contains("KUBERNETES_SERVICE_HOST: is not set"),
        "{message}"
    );
    home.environment.service_host = Some("fd00::1".into());
    home.environment.service_port = Some("443".into());
    let message = home.resolve(&TargetSource::InCluster).await.unwrap_err();
    assert!(message.contains("ca.crt: cannot read"), "{message}");
    fs::create_dir(&account_directory).unwrap();
    fs::write(account_directory.join("ca.crt"), &certificate).unwrap();
    let message = home.resolve(&TargetSource::InCluster).await.unwrap_err();
    assert!(message.contains("tokenFile: cannot read"), "{message}");
    fs::write(account_directory.join("token"), SECRET).unwrap();
    fs::write(account_directory.join("namespace"), "mine").unwrap();
    let resolved = home.resolve(&TargetSource::InCluster).await.unwrap();
    assert_eq!(resolved.target.url(), "https://[fd00::1]:443");
    assert_eq!(
        authorization(&resolved).unwrap(),
        format!("Bearer {SECRET}")
    );
    assert_eq!(resolved.namespace, "mine");
}

fn server_source(url: &str) -> TargetSource {
    TargetSource::Server(crate::ServerFlags {
        url: url.into(),
        ..Default::default()
    })
}

#[tokio::test]
async fn builds_target_from_server_flags_and_rejects_invalid_values() {
    let home = TestHome::new();
    let (certificate, key) = certificate();
    let files = (
        home.write_file("ca.pem", &certificate),
        home.write_file("cert.pem", &certificate),
        home.write_file("key.pem", &key),
    );
    let source = TargetSource::Server(crate::ServerFlags {
        url: "localhost:6443".into(),
        token: Some(SECRET.into()),
        token_file: None,
        ca_file: Some(files.0),
        client_certificate: Some(files.1.clone()),
        client_key: Some(files.2),
        insecure_skip_tls_verify: false,
    });
    let resolved = home.resolve(&source).await.unwrap();
    assert_eq!(resolved.target.url(), "https://localhost:6443");
    assert_eq!(
        authorization(&resolved).unwrap(),
        format!("Bearer {SECRET}")
    );
    assert!(
        resolved
            .target
            .tls
            .unwrap()
            .config
            .client_auth_cert_resolver
            .has_certs()
    );

    let change = |change: &dyn Fn(&mut crate::ServerFlags)| {
        let mut flags = crate::ServerFlags {
            url: "https://192.0.2.1".into(),
            ..Default::default()
        };
        change(&mut flags);
        TargetSource::Server(flags)
    };
    for (source, expected) in [
        (
            change(&|flags| {
                (flags.token, flags.token_file) = (Some(SECRET.into()), Some("x".into()))
            }),
            "--token: cannot be used together",
        ),
        (
            change(&|flags| {
                (flags.ca_file, flags.insecure_skip_tls_verify) = (Some("x".into()), true)
            }),
            "--insecure-skip-tls-verify: cannot",
        ),
        (
            change(&|flags| flags.token = Some("  ".into())),
            "--token: is empty",
        ),
        (
            change(&|flags| flags.client_certificate = Some(files.1.clone())),
            "client-key: is missing",
        ),
        (
            change(&|flags| flags.ca_file = Some("/nowhere".into())),
            "--ca-file: cannot read /nowhere",
        ),
        (
            server_source(&format!("https://me:{SECRET}@a")),
            "user name or password",
        ),
        (server_source("https://"), "--server: is not a URL"),
    ] {
        let message = home.resolve(&source).await.unwrap_err();
        assert!(message.contains(expected), "{message}");
    }
}

#[tokio::test]
async fn resolves_kubeconfig_from_text() {
    let source =
        TargetSource::from_kubeconfig_text(&config(INSECURE, &format!("token: {SECRET}"))).unwrap();
    let resolved = TestHome::new().resolve(&source).await.unwrap();
    assert_eq!(
        authorization(&resolved).unwrap(),
        format!("Bearer {SECRET}")
    );
    let error = TargetSource::from_kubeconfig_text(&format!("users: {SECRET}")).unwrap_err();
    assert!(!format!("{error} {error:?}").contains(SECRET));
}

#[tokio::test]
async fn uses_system_roots_without_configured_ca() {
    // On a machine without root certificates, the result must be an error, not a panic.
    match TestHome::new()
        .resolve(&server_source("https://192.0.2.1"))
        .await
    {
        Ok(resolved) => assert!(resolved.target.tls.is_some()),
        Err(message) => assert!(message.contains("TLS: "), "{message}"),
    }
}

#[tokio::test]
async fn builds_client_with_proxy_and_trailing_space_in_token() {
    let home = TestHome::new();
    let resolved = home
        .resolve_kubeconfig(
            &config(
                &format!("{INSECURE}, proxy-url: 'http://proxy:3128'"),
                &format!("token: '{SECRET} '"),
            ),
            None,
        )
        .await
        .unwrap();
    crate::api::Cluster::new(&resolved.target).unwrap();
}
