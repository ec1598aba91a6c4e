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
use kperf_load::plan::HeaderProvider;
use kperf_text::file::{self, Kind, Problem};
use parking_lot::RwLock;

use crate::target::{error::TargetError, secrets};

/// How often credentials are refreshed. kube caches a token until a minute before it expires, and the kubelet rewrites
/// a token file well before its token expires.
const EVERY: Duration = Duration::from_secs(10);

/// A source of the current `authorization` header.
pub(super) trait Rotate: Send {
    /// Returns the current header value, and may block. `was_rejected` means that the server rejected the previous
    /// credentials, regardless of their expiry. The error is a complete message without secrets.
    fn next(&mut self, is_refused: bool) -> Result<HeaderValue, String>;
}

/// Headers whose `authorization` value a background thread refreshes. The thread ends when this value is dropped. It is
/// not joined, because a credential plugin may hang.
pub(super) struct Rotating {
    current: Arc<RwLock<Current>>,
    /// Signals the thread to refresh the credentials immediately.
    refusals: mpsc::Sender<()>,
}

struct Current {
    headers: HeaderMap,
    after_refusal: Renewal,
}

/// The state of the refresh after a 401. A server that rejects all credentials must not make the plugin run
/// continuously.
enum Renewal {
    None,
    UnderWay,
    Ended(Instant),
}

impl Rotating {
    pub(super) fn start(fixed: HeaderMap, first: HeaderValue, rotate: Box<dyn Rotate>) -> Self {
        Self::start_every(EVERY, fixed, first, rotate)
    }

    fn start_every(
        every: Duration,
        fixed: HeaderMap,
        first: HeaderValue,
        mut rotate: Box<dyn Rotate>,
    ) -> Self {
        let mut headers = fixed;
        headers.insert(AUTHORIZATION, first);
        let current = Arc::new(RwLock::new(Current {
            headers,
            after_refusal: Renewal::None,
        }));
        let (refusals, refused) = mpsc::channel::<()>();
        let shared = Arc::clone(&current);
        let renew = move || {
            let mut failing = false;
            loop {
                let is_refused = match refused.recv_timeout(every) {
                    Ok(()) => true,
                    Err(RecvTimeoutError::Timeout) => false,
                    Err(RecvTimeoutError::Disconnected) => return,
                };
                let next = rotate.next(is_refused);
                let mut current = shared.write();
                if is_refused {
                    current.after_refusal = Renewal::Ended(Instant::now());
                }
                match next {
                    Ok(value) => {
                        failing = false;
                        current.headers.insert(AUTHORIZATION, value);
                    }
                    Err(message) if !failing => {
                        failing = true;
                        drop(current);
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
            .spawn(renew)
        {
            tracing::warn!("credentials will not be refreshed: cannot start a thread: {error}");
        }
        Self { current, refusals }
    }
}

impl HeaderProvider for Rotating {
    fn headers(&self) -> HeaderMap {
        self.current.read().headers.clone()
    }

    fn refused(&self, headers: &HeaderMap) -> bool {
        let mut current = self.current.write();
        if current.headers != *headers {
            return false;
        }
        match current.after_refusal {
            Renewal::UnderWay => true,
            Renewal::Ended(at) if at.elapsed() < EVERY => false,
            Renewal::None | Renewal::Ended(_) => {
                let is_heard = self.refusals.send(()).is_ok();
                if is_heard {
                    current.after_refusal = Renewal::UnderWay;
                }
                is_heard
            }
        }
    }
}

// Print only the header names, because the values are credentials.
impl fmt::Debug for Rotating {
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
        let unusable = |reason: &str| TargetError::Setting {
            origin: self.origin.clone(),
            key: "tokenFile".into(),
            reason: format!("{} {reason}", self.path.display()),
        };
        let text = file::read(&self.path, Kind::SECRET).map_err(|error| match error.problem {
            Problem::Unreadable(source) => TargetError::Read {
                origin: format!("{}: tokenFile", self.origin),
                path: self.path.clone(),
                source,
            },
            other => unusable(&other.to_string()),
        })?;
        let token = text.trim();
        if token.is_empty() {
            return Err(unusable("is empty"));
        }
        bearer(token).map_err(|_| unusable("must contain exactly one token on one line"))
    }
}

pub(super) fn bearer(token: &str) -> Result<HeaderValue, InvalidHeaderValue> {
    let mut value = HeaderValue::try_from(format!("Bearer {token}"))?;
    value.set_sensitive(true);
    secrets::note_header(&value);
    Ok(value)
}

impl Rotate for TokenFile {
    fn next(&mut self, _: bool) -> Result<HeaderValue, String> {
        self.read().map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests;
