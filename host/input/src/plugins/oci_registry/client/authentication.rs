//! Registry authentication: basic auth, or a bearer token from a token server.
//! <https://distribution.github.io/distribution/spec/auth/token/>

use http::{HeaderMap, HeaderValue, Method, Uri, header};
use kperf_cluster::target::proxy::is_loopback;
use kperf_process::http_client::form_encode;
use serde_json::Value;

use super::{Client, MAX_MANIFEST_BYTES, RegistryError};
use crate::plugins::oci_registry::credentials::{self, Credentials};

impl Client {
    /// Builds the `Authorization` header for all further requests from the registry's `WWW-Authenticate` challenge.
    pub(super) async fn authorize(
        &mut self,
        challenge_header: &str,
    ) -> Result<Option<HeaderValue>, RegistryError> {
        let credentials::Lookup { credentials, error } =
            credentials::lookup(&self.host, &self.repository);
        self.credentials_error = error;
        let (scheme, parameters) = parse_challenge(challenge_header);
        let value = |name: &str| {
            let found = parameters
                .iter()
                .find(|(key, _)| key.eq_ignore_ascii_case(name));
            found.map(|(_, value)| value.clone())
        };
        let header = if scheme.eq_ignore_ascii_case("basic") {
            credentials.and_then(|credentials| credentials.basic_auth())
        } else if scheme.eq_ignore_ascii_case("bearer") {
            let realm = value("realm").unwrap_or_default();
            let is_safe = realm.starts_with("https://")
                || realm
                    .parse::<Uri>()
                    .is_ok_and(|realm| is_loopback(realm.host().unwrap_or_default()));
            if !is_safe {
                let message = format!(
                    "the registry {} requires sending credentials to {realm} without TLS, which is not allowed",
                    self.host
                );
                return Err(RegistryError::Other(message));
            }
            let scope = format!("repository:{}:{}", self.repository, self.actions);
            let form = vec![
                ("service", value("service").unwrap_or_default()),
                ("scope", scope),
            ];
            Some(self.fetch_token(&realm, form, credentials).await?)
        } else {
            None
        };
        let header = header.and_then(|header| HeaderValue::from_str(&header).ok());
        Ok(header.map(|mut header| {
            header.set_sensitive(true);
            header
        }))
    }

    async fn fetch_token(
        &self,
        realm: &str,
        mut form: Vec<(&str, String)>,
        credentials: Option<Credentials>,
    ) -> Result<String, RegistryError> {
        let mut headers = HeaderMap::new();
        let (method, url, body) = match credentials {
            // A refresh token is exchanged for an access token.
            Some(Credentials::Token(token)) => {
                form.push(("grant_type", "refresh_token".to_owned()));
                form.push(("client_id", "kperf-host".to_owned()));
                form.push(("refresh_token", token));
                let content = HeaderValue::from_static("application/x-www-form-urlencoded");
                headers.insert(header::CONTENT_TYPE, content);
                (Method::POST, realm.to_owned(), form_encode(&form))
            }
            credentials => {
                let basic = credentials.and_then(|credentials| credentials.basic_auth());
                if let Some(Ok(mut basic)) = basic.map(|basic| HeaderValue::from_str(&basic)) {
                    basic.set_sensitive(true);
                    headers.insert(header::AUTHORIZATION, basic);
                }
                let separator = if realm.contains('?') { '&' } else { '?' };
                let url = format!("{realm}{separator}{}", form_encode(&form));
                (Method::GET, url, String::new())
            }
        };
        let response = self
            .send_with_retries(&method, &url, headers, body.into(), MAX_MANIFEST_BYTES)
            .await?;
        let token: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let token = token["token"].as_str().or(token["access_token"].as_str());
        match token {
            Some(token) if response.status.is_success() => Ok(format!("Bearer {token}")),
            _ => Err(self.status_error("", &response)),
        }
    }
}

/// Parses a challenge such as `Bearer realm="https://…",service="…"` (RFC 9110, 11.6.1).
fn parse_challenge(header: &str) -> (&str, Vec<(String, String)>) {
    let (scheme, mut rest) = header.trim().split_once(' ').unwrap_or((header.trim(), ""));
    let mut values = Vec::new();
    while let Some((name, after)) = rest.split_once('=') {
        let name = name.trim_matches([' ', ',']).to_owned();
        let (value, next) = match after.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').unwrap_or((quoted, "")),
            None => after.split_once(',').unwrap_or((after, "")),
        };
        values.push((name, value.to_owned()));
        rest = next;
    }
    (scheme, values)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_www_authenticate_challenge() {
        let (scheme, values) = parse_challenge(
            r#"Bearer realm="https://auth.x.org/token?a=b",service=x.org, scope="repository:a/b:pull,push""#,
        );
        assert_eq!(scheme, "Bearer");
        let values: Vec<(&str, &str)> = values.iter().map(|(k, v)| (&**k, &**v)).collect();
        assert_eq!(
            values,
            [
                ("realm", "https://auth.x.org/token?a=b"),
                ("service", "x.org"),
                ("scope", "repository:a/b:pull,push"),
            ]
        );
        assert_eq!(parse_challenge("Basic").0, "Basic");
    }
}
