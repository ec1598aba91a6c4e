//! Refreshes the `authorization` header in the background.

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

use crate::target::{error::TargetError, known_credentials};

/// How often credentials are refreshed. kube caches a token until a minute before it expires, and the kubelet rewrites
/// a token file well before its token expires.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// A source of the current `authorization` header.
pub(super) trait TokenSource: Send {
    /// Returns the current header value, and may block. `was_rejected` means that the server rejected the previous
    /// credentials, regardless of their expiry. The error is a complete message without secrets.
    fn fetch(&mut self, was_rejected: bool) -> Result<HeaderValue, String>;
}

/// Headers whose `authorization` value a background thread refreshes. The thread ends when this value is dropped. It is
/// not joined, because a credential plugin may hang.
pub(super) struct RefreshingHeaders {
    state: Arc<RwLock<HeaderState>>,
    /// Signals the thread to refresh the credentials immediately.
    refresh_tx: mpsc::Sender<()>,
}

struct HeaderState {
    headers: HeaderMap,
    forced_refresh: ForcedRefresh,
}

/// The state of the refresh after a 401. A server that rejects all credentials must not make the plugin run
/// continuously.
enum ForcedRefresh {
    None,
    InProgress,
    Finished(Instant),
}

impl RefreshingHeaders {
    pub(super) fn start(
        static_headers: HeaderMap,
        initial: HeaderValue,
        source: Box<dyn TokenSource>,
    ) -> Self {
        Self::start_with_interval(REFRESH_INTERVAL, static_headers, initial, source)
    }

    fn start_with_interval(
        interval: Duration,
        static_headers: HeaderMap,
        initial: HeaderValue,
        mut source: Box<dyn TokenSource>,
    ) -> Self {
        let mut headers = static_headers;
        headers.insert(AUTHORIZATION, initial);
        let state = Arc::new(RwLock::new(HeaderState {
            headers,
            forced_refresh: ForcedRefresh::None,
        }));
        let (refresh_tx, refresh_rx) = mpsc::channel::<()>();
        let shared = Arc::clone(&state);
        let refresh_loop = move || {
            let mut failing = false;
            loop {
                let was_rejected = match refresh_rx.recv_timeout(interval) {
                    Ok(()) => true,
                    Err(RecvTimeoutError::Timeout) => false,
                    Err(RecvTimeoutError::Disconnected) => return,
                };
                let result = source.fetch(was_rejected);
                let mut state = shared.write();
                if was_rejected {
                    state.forced_refresh = ForcedRefresh::Finished(Instant::now());
                }
                match result {
                    Ok(value) => {
                        failing = false;
                        state.headers.insert(AUTHORIZATION, value);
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
        Self { state, refresh_tx }
    }
}

impl HeaderProvider for RefreshingHeaders {
    fn headers(&self) -> HeaderMap {
        self.state.read().headers.clone()
    }

    fn on_unauthorized(&self, headers: &HeaderMap) -> bool {
        let mut state = self.state.write();
        if state.headers != *headers {
            return false;
        }
        match state.forced_refresh {
            ForcedRefresh::InProgress => true,
            ForcedRefresh::Finished(finished_at) if finished_at.elapsed() < REFRESH_INTERVAL => {
                false
            }
            ForcedRefresh::None | ForcedRefresh::Finished(_) => {
                let is_signalled = self.refresh_tx.send(()).is_ok();
                if is_signalled {
                    state.forced_refresh = ForcedRefresh::InProgress;
                }
                is_signalled
            }
        }
    }
}

// Print only the header names, because the values are credentials.
impl fmt::Debug for RefreshingHeaders {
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

impl TokenSource for TokenFile {
    fn fetch(&mut self, _: bool) -> Result<HeaderValue, String> {
        self.read().map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests;
