//! Refreshes the `authorization` header and the client certificate in the background.

use std::{
    fmt,
    path::PathBuf,
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::{Duration, Instant},
};

use http::{
    HeaderMap, HeaderValue,
    header::{AUTHORIZATION, InvalidHeaderValue},
};
use kperf_engine::config::HeaderProvider;
use kperf_text::file::{self, FileErrorKind, Kind};
use parking_lot::RwLock;
use rustls::{SignatureScheme, client::ResolvesClientCert, sign::CertifiedKey};

use crate::target::{error::TargetError, known_credentials};

/// How often tokens are refreshed. kube caches a token until a minute before it expires, and the kubelet rewrites a
/// token file well before its token expires.
pub(super) const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
/// The pause after a refresh that a 401 has forced. A server that rejects all credentials must not make the plugin run
/// continuously, so the pause doubles up to [`CredentialSource::max_pause`] while the rejections continue.
const FORCED_REFRESH_PAUSE: Duration = Duration::from_secs(1);

#[derive(Clone, Default)]
pub(super) struct Credential {
    /// The value of the `authorization` header.
    pub(super) token: Option<HeaderValue>,
    pub(super) certificate: Option<Arc<CertifiedKey>>,
}

impl Credential {
    pub(super) fn from_token(token: HeaderValue) -> Self {
        Self {
            token: Some(token),
            certificate: None,
        }
    }
}

pub(super) trait CredentialSource: Send {
    /// Returns the current credential, and may block. The error is a complete message without secrets.
    fn fetch(&mut self) -> Result<Credential, String>;

    /// The time until the next refresh.
    fn refresh_delay(&self) -> Duration {
        REFRESH_INTERVAL
    }

    /// The maximum backoff between refreshes while the server rejects the credentials.
    fn max_pause(&self) -> Duration {
        REFRESH_INTERVAL
    }
}

/// Credentials that a background thread refreshes. The thread ends when this value is dropped. It is not joined, because
/// a credential plugin may hang.
pub(super) struct RefreshingCredentials {
    state: Arc<RwLock<State>>,
    /// Signals the thread to refresh the credentials immediately.
    refresh_tx: mpsc::Sender<()>,
    max_pause: Duration,
}

struct State {
    headers: HeaderMap,
    certificate: Option<Arc<CertifiedKey>>,
    certificate_version: u64,
    forced_refresh: ForcedRefresh,
    /// How long after a forced refresh a 401 forces no further refresh.
    pause: Duration,
}

/// The state of the refresh after a 401.
enum ForcedRefresh {
    None,
    InProgress,
    Finished(Instant),
}

impl State {
    fn update(&mut self, credential: Credential) {
        if let Some(token) = credential.token {
            self.headers.insert(AUTHORIZATION, token);
        }
        if let Some(new) = credential.certificate {
            // Long before the expiry, a source may still return the same certificate.
            let is_same = self
                .certificate
                .as_ref()
                .is_some_and(|old| old.cert == new.cert);
            self.certificate_version += u64::from(!is_same);
            self.certificate = Some(new);
        }
    }
}

impl RefreshingCredentials {
    pub(super) fn start(
        static_headers: HeaderMap,
        initial: Credential,
        mut source: impl CredentialSource + 'static,
    ) -> Arc<Self> {
        let mut state = State {
            headers: static_headers,
            certificate: None,
            certificate_version: 0,
            forced_refresh: ForcedRefresh::None,
            pause: FORCED_REFRESH_PAUSE,
        };
        state.update(initial);
        let state = Arc::new(RwLock::new(state));
        let (refresh_tx, refresh_rx) = mpsc::channel::<()>();
        let shared = Arc::clone(&state);
        let max_pause = source.max_pause();
        let refresh_loop = move || {
            let mut failing = false;
            loop {
                let was_rejected = match refresh_rx.recv_timeout(source.refresh_delay()) {
                    Ok(()) => true,
                    Err(RecvTimeoutError::Timeout) => false,
                    Err(RecvTimeoutError::Disconnected) => return,
                };
                let result = source.fetch();
                let mut state = shared.write();
                if was_rejected {
                    state.forced_refresh = ForcedRefresh::Finished(Instant::now());
                }
                match result {
                    Ok(credential) => {
                        failing = false;
                        state.update(credential);
                    }
                    Err(message) if !failing => {
                        failing = true;
                        drop(state);
                        tracing::warn!(
                            "cannot refresh credentials, continuing with the previous ones: {message}"
                        );
                    }
                    Err(_) => {}
                }
            }
        };
        if let Err(error) = thread::Builder::new()
            .name("credentials".into())
            .spawn(refresh_loop)
        {
            tracing::warn!("credentials will not be refreshed: cannot start a thread: {error}");
        }
        Arc::new(Self {
            state,
            refresh_tx,
            max_pause,
        })
    }
}

impl HeaderProvider for RefreshingCredentials {
    fn headers(&self) -> HeaderMap {
        self.state.read().headers.clone()
    }

    fn on_unauthorized(&self, headers: &HeaderMap) -> bool {
        let mut state = self.state.write();
        // The request had earlier credentials, which have already been replaced.
        if state.headers != *headers {
            return false;
        }
        let pause = match state.forced_refresh {
            ForcedRefresh::InProgress => return true,
            ForcedRefresh::Finished(at) if at.elapsed() < state.pause => return false,
            // A 401 soon after the pause means that the rejections continue.
            ForcedRefresh::Finished(at) if at.elapsed() < 2 * state.pause => {
                self.max_pause.min(2 * state.pause)
            }
            ForcedRefresh::None | ForcedRefresh::Finished(_) => FORCED_REFRESH_PAUSE,
        };
        let is_signalled = self.refresh_tx.send(()).is_ok();
        if is_signalled {
            state.forced_refresh = ForcedRefresh::InProgress;
            state.pause = pause;
        }
        is_signalled
    }

    fn is_renewing(&self) -> bool {
        matches!(self.state.read().forced_refresh, ForcedRefresh::InProgress)
    }

    fn certificate_version(&self) -> u64 {
        self.state.read().certificate_version
    }
}

impl ResolvesClientCert for RefreshingCredentials {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.state.read().certificate.clone()
    }

    fn has_certs(&self) -> bool {
        self.state.read().certificate.is_some()
    }
}

// Print only the header names, because the values are credentials.
impl fmt::Debug for RefreshingCredentials {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let headers = self.headers();
        formatter.debug_set().entries(headers.keys()).finish()
    }
}

pub(super) struct TokenFile {
    path: PathBuf,
    origin: String,
}

impl TokenFile {
    pub(super) fn new(path: PathBuf, origin: String) -> Self {
        Self { path, origin }
    }

    pub(super) fn read(&mut self) -> Result<HeaderValue, TargetError> {
        let setting_error = |reason: &str| TargetError::Setting {
            origin: self.origin.clone(),
            key: "tokenFile".into(),
            reason: format!("{} {reason}", self.path.display()),
        };
        let text = file::read(&self.path, Kind::SECRET).map_err(|error| match error.problem {
            FileErrorKind::Unreadable(source) => TargetError::Read {
                origin: format!("{}: tokenFile", self.origin),
                path: self.path.clone(),
                source,
            },
            other => setting_error(&other.to_string()),
        })?;
        let token = text.trim();
        if token.is_empty() {
            return Err(setting_error("is empty"));
        }
        bearer(token).map_err(|_| setting_error("must contain exactly one token on one line"))
    }
}

pub(super) fn bearer(token: &str) -> Result<HeaderValue, InvalidHeaderValue> {
    let mut value = HeaderValue::try_from(format!("Bearer {token}"))?;
    value.set_sensitive(true);
    known_credentials::register_header(&value);
    Ok(value)
}

impl CredentialSource for TokenFile {
    fn fetch(&mut self) -> Result<Credential, String> {
        let token = self.read().map_err(|error| error.to_string())?;
        Ok(Credential::from_token(token))
    }

    /// Reading the file is cheap.
    fn max_pause(&self) -> Duration {
        FORCED_REFRESH_PAUSE
    }
}

#[cfg(test)]
mod tests;
