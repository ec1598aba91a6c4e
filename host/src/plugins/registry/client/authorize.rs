//! Registry authentication: basic auth, or a bearer token from a token server.
//! <https://distribution.github.io/distribution/spec/auth/token/>

use http::{HeaderMap, HeaderValue, Method, Uri, header};
use kperf_cluster::target::proxy::is_loopback;
use serde_json::Value;

use super::{Client, MAX_MANIFEST_BYTES, RegistryError};
use crate::{
    https::form_encoded,
    plugins::registry::account::{self, Account},
};

impl Client {
    /// Builds the `Authorization` header for all further requests from the registry's `WWW-Authenticate` challenge.
    pub(super) async fn authorize(
        &mut self,
        wanted: &str,
    ) -> Result<Option<HeaderValue>, RegistryError> {
        let account::Known { account, problem } = account::of(&self.host, &self.repository);
        self.account_problem = problem;
        let (scheme, values) = challenge(wanted);
        let value = |name: &str| {
            let found = values
                .iter()
                .find(|(key, _)| key.eq_ignore_ascii_case(name));
            found.map(|(_, value)| value.clone())
        };
        let header = if scheme.eq_ignore_ascii_case("basic") {
            account.and_then(|account| account.basic())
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
                return Err(RegistryError::Refused(message));
            }
            let scope = format!("repository:{}:{}", self.repository, self.actions);
            let form = vec![
                ("service", value("service").unwrap_or_default()),
                ("scope", scope),
            ];
            Some(self.token(&realm, form, account).await?)
        } else {
            None
        };
        let header = header.and_then(|header| HeaderValue::from_str(&header).ok());
        Ok(header.map(|mut header| {
            header.set_sensitive(true);
            header
        }))
    }

    async fn token(
        &self,
        realm: &str,
        mut form: Vec<(&str, String)>,
        account: Option<Account>,
    ) -> Result<String, RegistryError> {
        let mut headers = HeaderMap::new();
        let (method, url, body) = match account {
            // A refresh token is exchanged for an access token.
            Some(Account::Token(token)) => {
                form.push(("grant_type", "refresh_token".to_owned()));
                form.push(("client_id", "kperf-host".to_owned()));
                form.push(("refresh_token", token));
                let content = HeaderValue::from_static("application/x-www-form-urlencoded");
                headers.insert(header::CONTENT_TYPE, content);
                (Method::POST, realm.to_owned(), form_encoded(&form))
            }
            account => {
                let basic = account.and_then(|account| account.basic());
                if let Some(Ok(mut basic)) = basic.map(|basic| HeaderValue::from_str(&basic)) {
                    basic.set_sensitive(true);
                    headers.insert(header::AUTHORIZATION, basic);
                }
                let separator = if realm.contains('?') { '&' } else { '?' };
                let url = format!("{realm}{separator}{}", form_encoded(&form));
                (Method::GET, url, String::new())
            }
        };
        let answer = self
            .exchange(&method, &url, headers, body.into(), MAX_MANIFEST_BYTES)
            .await?;
        let token: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        let token = token["token"].as_str().or(token["access_token"].as_str());
        match token {
            Some(token) if answer.status.is_success() => Ok(format!("Bearer {token}")),
            _ => Err(self.refused("", &answer)),
        }
    }
}

/// Parses a challenge such as `Bearer realm="https://…",service="…"` (RFC 9110, 11.6.1).
fn challenge(header: &str) -> (&str, Vec<(String, String)>) {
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
    fn what_a_registry_wants_is_read() {
        let (scheme, values) = challenge(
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
        assert_eq!(challenge("Basic").0, "Basic");
    }
}
