//! Builds the authentication headers of requests, and refreshes them.
//!
//! Converts a [`kube::Config`] to a [`HeaderProvider`]. As in client-go, tokens from files and exec credential plugins
//! are refreshed before they expire and after a 401. A dedicated thread does this and ends with the provider, so
//! reading the headers only takes a lock and a clone. If a refresh fails, the failure is logged and the previous
//! credentials stay in use; the server decides whether they are still valid.

mod rotating;

use std::{path::PathBuf, sync::Arc};

use http::{HeaderMap, HeaderValue, Request, Response, header::AUTHORIZATION};
use kperf_load::plan::HeaderProvider;
use kube::{
    client::{AuthError, Body, ConfigExt},
    config::AuthInfo,
};
use rotating::{Rotate, Rotating, TokenFile};
use secrecy::ExposeSecret as _;
use tower::{BoxError, Layer, Service, ServiceExt, util::BoxCloneService};

use crate::target::{error::TargetError, identity::Identity, loaded::Loaded, secrets};

/// Returns the provider of the request headers, and the source of the client certificate.
pub(crate) async fn build(
    loaded: &Loaded,
    encrypted: bool,
) -> Result<(Arc<dyn HeaderProvider>, Identity), TargetError> {
    let origin = &loaded.user_origin;
    let info = &loaded.config.auth_info;
    let fixed = impersonation(loaded).await?;
    if !encrypted {
        // Like kubectl, never send credentials in clear text.
        return Ok((Arc::new(fixed), Identity::FromFiles));
    }
    // As in kubectl, a readable token file takes precedence over a token. The file is read here because kube does not
    // strip the trailing newline that most files have.
    if let Some(path) = &info.token_file
        && info.auth_provider.is_none()
        && !(info.username.is_some() && info.password.is_some())
    {
        let mut file = TokenFile::new(PathBuf::from(path), origin.clone());
        let first = match (file.read(), &info.token) {
            (Err(problem), Some(token)) => {
                tracing::warn!("{problem}; using `token` from the kubeconfig instead");
                rotating::bearer(token.expose_secret()).map_err(|_| problem)?
            }
            (read, _) => read?,
        };
        return Ok((
            Arc::new(Rotating::start(fixed, first, Box::new(file))),
            Identity::FromFiles,
        ));
    }

    let config = loaded.config.clone();
    // kube blocks while a plugin runs.
    let opened = tokio::task::spawn_blocking(move || open(&config))
        .await
        // kube's auth layer panics if a token without an expiry is not a valid header value.
        .map_err(|_| failed(info, origin, UNSENDABLE.into()))?;
    let opened = opened.map_err(|error| match error {
        kube::Error::Auth(error) => described(info, origin, &error),
        other => failed(info, origin, other.to_string()),
    })?;
    let Some(mut service) = opened else {
        let identity = if info.exec.is_some() {
            Identity::FromPlugin
        } else {
            Identity::FromFiles
        };
        return Ok((Arc::new(fixed), identity));
    };
    let first = ask(&mut service).await;
    let first = first.map_err(|error| of_layer(info, origin, error))?;
    if info.exec.is_none() && info.auth_provider.is_none() {
        let mut headers = fixed;
        headers.insert(AUTHORIZATION, first);
        return Ok((Arc::new(headers), Identity::FromFiles));
    }
    let rotate = FromKube {
        service,
        runtime: None,
        config: loaded.config.clone(),
        origin: origin.clone(),
    };
    Ok((
        Arc::new(Rotating::start(fixed, first, Box::new(rotate))),
        Identity::FromFiles,
    ))
}

/// Builds the service that adds the `authorization` header, or returns `None` if the user has no such credentials. Runs
/// the exec credential plugin, if there is one.
fn open(config: &kube::Config) -> Result<Option<Asked>, kube::Error> {
    let layer = config.auth_layer()?;
    Ok(layer.map(|layer| BoxCloneService::new(layer.layer(echo()))))
}

const UNSENDABLE: &str = "the returned token cannot be sent as a header";
const NO_TOKEN: &str = "the plugin returned no token";

type Asked = BoxCloneService<Request<Body>, Response<()>, BoxError>;

/// Returns a service that responds with the headers that kube's layers added to the request.
fn echo() -> Asked {
    BoxCloneService::new(tower::service_fn(|request: Request<Body>| {
        let mut answer = Response::new(());
        *answer.headers_mut() = request.into_parts().0.headers;
        std::future::ready(Ok::<_, BoxError>(answer))
    }))
}

async fn captured<S>(service: &mut S) -> Result<HeaderMap, BoxError>
where
    S: Service<Request<Body>, Response = Response<()>, Error = BoxError>,
{
    let request = Request::new(Body::empty());
    let answer = service.ready().await?.call(request).await?;
    Ok(answer.into_parts().0.headers)
}

async fn ask(service: &mut Asked) -> Result<HeaderValue, BoxError> {
    let mut value = captured(service)
        .await?
        .remove(AUTHORIZATION)
        .ok_or(NO_TOKEN)?;
    value.set_sensitive(true);
    secrets::note_header(&value);
    Ok(value)
}

/// Returns the `impersonate-*` headers for `as`, `as-groups`, `as-uid` and `as-user-extra`.
async fn impersonation(loaded: &Loaded) -> Result<HeaderMap, TargetError> {
    let unusable = |reason: String| TargetError::setting(&loaded.user_origin, "as", reason);
    let layer = loaded
        .config
        .extra_headers_layer()
        .map_err(|error| unusable(format!("cannot be sent as a header: {error}")))?;
    captured(&mut layer.layer(echo()))
        .await
        .map_err(|error| unusable(error.to_string()))
}

/// Credentials that kube obtains from exec credential plugins and auth providers.
struct FromKube {
    service: Asked,
    /// Created on the first refresh, which most runs never need.
    runtime: Option<tokio::runtime::Runtime>,
    config: kube::Config,
    origin: String,
}

impl Rotate for FromKube {
    fn next(&mut self, is_refused: bool) -> Result<HeaderValue, String> {
        let runtime = match &mut self.runtime {
            Some(runtime) => runtime,
            none => {
                let runtime = tokio::runtime::Builder::new_current_thread()
                    .enable_all()
                    .build();
                none.insert(runtime.map_err(|error| error.to_string())?)
            }
        };
        let info = &self.config.auth_info;
        let renewed = runtime.block_on(async {
            // kube reruns a plugin only when its token is about to expire, so rebuild the service. Do not rebuild it
            // for an auth provider, whose state is newer than the configuration.
            if is_refused && info.exec.is_some() {
                let config = self.config.clone();
                let opened = tokio::task::spawn_blocking(move || open(&config)).await;
                let opened = opened.map_err(|_| UNSENDABLE)?;
                self.service = match opened {
                    Err(kube::Error::Auth(error)) => return Err(error.into()),
                    opened => opened?.ok_or(NO_TOKEN)?,
                };
            }
            ask(&mut self.service).await
        });
        renewed.map_err(|error| of_layer(info, &self.origin, error).to_string())
    }
}

fn of_layer(info: &AuthInfo, origin: &str, error: BoxError) -> TargetError {
    match error.downcast::<AuthError>() {
        Ok(error) => described(info, origin, &error),
        Err(other) => failed(info, origin, other.to_string()),
    }
}

fn failed(info: &AuthInfo, origin: &str, reason: String) -> TargetError {
    match (&info.exec, &info.auth_provider) {
        (Some(exec), _) => TargetError::Exec {
            origin: origin.into(),
            command: exec
                .command
                .clone()
                .unwrap_or_else(|| "(no command)".into()),
            reason,
        },
        (None, Some(provider)) => {
            TargetError::setting(origin, &format!("auth-provider {}", provider.name), reason)
        }
        (None, None) => TargetError::setting(origin, "credentials", reason),
    }
}

/// Converts a kube error to our own message, because kube's messages may quote a plugin's arguments, environment and
/// output.
fn described(info: &AuthInfo, origin: &str, error: &AuthError) -> TargetError {
    let setting = |key: &str, reason: &str| TargetError::setting(origin, key, reason);
    let reason = match error {
        AuthError::InvalidBasicAuth(_) => {
            return setting(
                "username",
                "user name and password cannot be sent as a header",
            );
        }
        AuthError::InvalidBearerToken(_) if info.exec.is_none() => {
            return setting("token", super::settings::NO_HEADER);
        }
        AuthError::InvalidBearerToken(_) => UNSENDABLE.to_owned(),
        AuthError::AuthExecStart(source) => {
            let hint = info
                .exec
                .as_ref()
                .and_then(|exec| exec.install_hint.as_deref())
                .map(|hint| format!(". {}", hint.trim()))
                .unwrap_or_default();
            format!("cannot be started: {source}; is it installed and on the PATH?{hint}")
        }
        AuthError::AuthExecRun { out, .. } => {
            let said = String::from_utf8_lossy(&out.stderr);
            let said = said.trim();
            if said.is_empty() {
                format!(
                    "failed ({}); run the command manually to see the cause",
                    out.status
                )
            } else {
                format!("failed ({}): {}", out.status, tail(said))
            }
        }
        AuthError::AuthExecParse(_) => {
            "did not print a valid ExecCredential; run the command manually to see its output"
                .into()
        }
        AuthError::ExecPluginFailed => {
            "printed an ExecCredential without status; log in again with the plugin's login command"
                .into()
        }
        AuthError::MalformedTokenExpirationDate(_) => {
            "returned an expirationTimestamp that is not in RFC 3339 format".into()
        }
        AuthError::MissingCommand => "has no command; set exec.command".into(),
        AuthError::UnrefreshableTokenResponse => {
            "returned an expiring token, but no new token on refresh".into()
        }
        AuthError::AuthExec(message) if info.exec.is_none() => {
            // Use kube's messages about a provider, except those that quote its output.
            if message.starts_with("Failed to query") || message.starts_with("Target") {
                "its command did not print the expected token".into()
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
            format!("could not get credentials ({kind})")
        }
    };
    failed(info, origin, reason)
}

/// Returns the last lines of a plugin's output, which usually contain the cause of the failure.
fn tail(text: &str) -> String {
    const LINES: usize = 3;
    const CHARS: usize = 400;
    let lines: Vec<_> = text.lines().rev().take(LINES).collect();
    let text: Vec<_> = lines.into_iter().rev().map(str::trim).collect();
    text.join(" ").chars().take(CHARS).collect()
}
