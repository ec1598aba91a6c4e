//! Builds the credentials of requests, and refreshes them.
//!
//! Converts a [`kube::Config`] to a [`HeaderProvider`]. As in client-go, tokens and certificates from files and exec
//! credential plugins are refreshed before they expire and after a 401.
//! A dedicated thread does this and ends with the provider, so
//! reading the headers only takes a lock and a clone. If a refresh fails, the failure is logged and the previous
//! credentials stay in use; the server decides whether they are still valid.

mod certificate_source;
mod exec_plugin;
mod refresh;
pub(crate) mod snapshot;

use std::{path::PathBuf, sync::Arc};

use certificate_source::CertificateSource;
use exec_plugin::ExecPlugin;
use http::{HeaderMap, HeaderValue, Request, Response, header::AUTHORIZATION};
use kperf_engine::config::HeaderProvider;
use kube::{
    client::{AuthError, Body, ConfigExt},
    config::AuthInfo,
};
use refresh::{Credential, CredentialSource, RefreshingCredentials, TokenFile};
use rustls::client::ResolvesClientCert;
use secrecy::ExposeSecret as _;
use tower::{BoxError, Layer, Service, ServiceExt, util::BoxCloneService};

use crate::target::{error::TargetError, known_credentials, loaded_config::LoadedConfig};

/// A client certificate that is renewed; `None` if the kubeconfig has a fixed certificate or none.
pub(crate) type RenewedCertificate = Option<Arc<dyn ResolvesClientCert>>;

/// Returns the provider of the request headers, and of the client certificate.
pub(crate) async fn build(
    loaded: &LoadedConfig,
    encrypted: bool,
) -> Result<(Arc<dyn HeaderProvider>, RenewedCertificate), TargetError> {
    let origin = &loaded.user_origin;
    let info = &loaded.config.auth_info;
    let static_headers = impersonation_headers(loaded).await?;
    if !encrypted {
        // Like kubectl, never send credentials in clear text.
        return Ok((Arc::new(static_headers), None));
    }
    // As in kubectl, a readable token file takes precedence over a token. The file is read here because kube does not
    // strip the trailing newline that most files have.
    if let Some(path) = &info.token_file
        && info.auth_provider.is_none()
        && !(info.username.is_some() && info.password.is_some())
    {
        let mut file = TokenFile::new(PathBuf::from(path), origin.clone());
        let initial = match (file.read(), &info.token) {
            (Err(error), Some(token)) => {
                tracing::warn!("{error}; using `token` from the kubeconfig instead");
                refresh::bearer(token.expose_secret()).map_err(|_| error)?
            }
            (result, _) => result?,
        };
        return Ok(with_renewal(
            static_headers,
            Credential::from_token(initial),
            file,
        ));
    }

    if let (Some(exec), None) = (info.exec.clone(), &info.auth_provider) {
        let plugin_origin = origin.clone();
        let started = tokio::task::spawn_blocking(move || ExecPlugin::start(exec, plugin_origin));
        let (plugin, initial) = started
            .await
            .map_err(|error| credentials_error(info, origin, error.to_string()))??;
        return Ok(with_renewal(static_headers, initial, plugin));
    }

    // kube handles the remaining cases: a fixed token, a user name and password, and an auth provider.
    let config = loaded.config.clone();
    // kube blocks while the command of an auth provider runs.
    let built = tokio::task::spawn_blocking(move || build_auth_service(&config))
        .await
        // kube's auth layer panics if a token without an expiry is not a valid header value.
        .map_err(|_| credentials_error(info, origin, INVALID_TOKEN.into()))?;
    let built = built.map_err(|error| match error {
        kube::Error::Auth(error) => from_auth_error(info, origin, &error),
        other => credentials_error(info, origin, other.to_string()),
    })?;
    let Some(mut service) = built else {
        return Ok(without_token(info, static_headers));
    };
    let initial = fetch_authorization(&mut service).await;
    let initial = initial.map_err(|error| from_layer_error(info, origin, error))?;
    // Without an auth provider, the header never changes.
    if info.auth_provider.is_none() {
        let mut headers = static_headers;
        headers.insert(AUTHORIZATION, initial);
        return Ok((Arc::new(headers), None));
    }
    let source = KubeTokenSource {
        service,
        runtime: None,
        user: info.clone(),
        origin: origin.clone(),
    };
    Ok(with_renewal(
        static_headers,
        Credential::from_token(initial),
        source,
    ))
}

fn with_renewal(
    static_headers: HeaderMap,
    initial: Credential,
    source: impl CredentialSource + 'static,
) -> (Arc<dyn HeaderProvider>, RenewedCertificate) {
    let has_certificate = initial.certificate.is_some();
    let provider = RefreshingCredentials::start(static_headers, initial, source);
    let resolver: Arc<dyn ResolvesClientCert> = Arc::<RefreshingCredentials>::clone(&provider);
    (provider, has_certificate.then_some(resolver))
}

/// Builds the credentials of a user who has at most a client certificate. The TLS configuration reports invalid files.
fn without_token(
    info: &AuthInfo,
    static_headers: HeaderMap,
) -> (Arc<dyn HeaderProvider>, RenewedCertificate) {
    let mut source = CertificateSource::new(info.clone());
    match info.client_certificate.is_some().then(|| source.fetch()) {
        Some(Ok(initial)) => with_renewal(static_headers, initial, source),
        _ => (Arc::new(static_headers), None),
    }
}

/// Builds the service that adds the `authorization` header, or returns `None` if the user has no such credentials.
fn build_auth_service(config: &kube::Config) -> Result<Option<AuthService>, kube::Error> {
    let layer = config.auth_layer()?;
    Ok(layer.map(|layer| BoxCloneService::new(layer.layer(echo()))))
}

const INVALID_TOKEN: &str =
    "the returned token contains characters that are not valid in an HTTP header";
const NO_TOKEN: &str = "the auth provider returned no token";

type AuthService = BoxCloneService<Request<Body>, Response<()>, BoxError>;

/// Returns a service that responds with the headers that kube's layers added to the request.
fn echo() -> AuthService {
    BoxCloneService::new(tower::service_fn(|request: Request<Body>| {
        let mut response = Response::new(());
        *response.headers_mut() = request.into_parts().0.headers;
        std::future::ready(Ok::<_, BoxError>(response))
    }))
}

async fn capture_headers<S>(service: &mut S) -> Result<HeaderMap, BoxError>
where
    S: Service<Request<Body>, Response = Response<()>, Error = BoxError>,
{
    let request = Request::new(Body::empty());
    let response = service.ready().await?.call(request).await?;
    Ok(response.into_parts().0.headers)
}

async fn fetch_authorization(service: &mut AuthService) -> Result<HeaderValue, BoxError> {
    let mut value = capture_headers(service)
        .await?
        .remove(AUTHORIZATION)
        .ok_or(NO_TOKEN)?;
    value.set_sensitive(true);
    known_credentials::register_header(&value);
    Ok(value)
}

/// Returns the `impersonate-*` headers for `as`, `as-groups`, `as-uid` and `as-user-extra`.
async fn impersonation_headers(loaded: &LoadedConfig) -> Result<HeaderMap, TargetError> {
    let setting_error = |reason: String| TargetError::setting(&loaded.user_origin, "as", reason);
    let layer = loaded
        .config
        .extra_headers_layer()
        .map_err(|error| setting_error(format!("cannot be sent as a header: {error}")))?;
    capture_headers(&mut layer.layer(echo()))
        .await
        .map_err(|error| setting_error(error.to_string()))
}

/// Credentials that kube obtains from an auth provider.
struct KubeTokenSource {
    service: AuthService,
    /// Created on the first refresh, which most runs never need.
    runtime: Option<tokio::runtime::Runtime>,
    user: AuthInfo,
    origin: String,
}

impl CredentialSource for KubeTokenSource {
    fn fetch(&mut self) -> Result<Credential, String> {
        let runtime = match &mut self.runtime {
            Some(runtime) => runtime,
            none => {
                let runtime = tokio::runtime::Builder::new_current_thread()
                    .enable_all()
                    .build();
                none.insert(runtime.map_err(|error| error.to_string())?)
            }
        };
        runtime
            .block_on(fetch_authorization(&mut self.service))
            .map(Credential::from_token)
            .map_err(|error| from_layer_error(&self.user, &self.origin, error).to_string())
    }
}

fn from_layer_error(info: &AuthInfo, origin: &str, error: BoxError) -> TargetError {
    match error.downcast::<AuthError>() {
        Ok(error) => from_auth_error(info, origin, &error),
        Err(other) => credentials_error(info, origin, other.to_string()),
    }
}

fn credentials_error(info: &AuthInfo, origin: &str, reason: String) -> TargetError {
    let key = match &info.auth_provider {
        Some(provider) => format!("auth-provider {}", provider.name),
        None => "credentials".to_owned(),
    };
    TargetError::setting(origin, &key, reason)
}

/// Converts a kube error to our own message, because kube's messages may quote a command's arguments, environment and
/// output.
fn from_auth_error(info: &AuthInfo, origin: &str, error: &AuthError) -> TargetError {
    let setting = |key: &str, reason: &str| TargetError::setting(origin, key, reason);
    let reason = match error {
        AuthError::InvalidBasicAuth(_) => {
            return setting(
                "username",
                "the user name and password cannot be sent in an HTTP header",
            );
        }
        AuthError::InvalidBearerToken(_) => {
            return setting("token", super::validation::INVALID_HEADER_VALUE);
        }
        AuthError::AuthExecRun { out, .. } => exec_plugin::describe_failure(out),
        AuthError::AuthExec(message) => {
            // Use kube's messages about a provider, except those that quote its output.
            if message.starts_with("Failed to query") || message.starts_with("Target") {
                "the auth provider's command did not print the expected token".into()
            } else {
                message.clone()
            }
        }
        other => {
            let kind = format!("{other:?}");
            let kind: String = kind
                .chars()
                .take_while(char::is_ascii_alphanumeric)
                .collect();
            format!(
                "could not get credentials (kube client error {kind}); check that kubectl can authenticate with this context"
            )
        }
    };
    credentials_error(info, origin, reason)
}
