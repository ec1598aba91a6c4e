//! The credentials of one request outside the engine, and their renewal after a 401.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use http::HeaderMap;
use kperf_engine::config::HeaderProvider;
use parking_lot::Mutex;

const RENEWAL_POLL_INTERVAL: Duration = Duration::from_millis(20);

tokio::task_local! {
    /// The kube client between [`WaitTimer::time`] and the wait cannot pass a value.
    static TIMER: WaitTimer;
}

/// Adds up how long the requests of one operation have waited for renewed credentials.
#[derive(Clone, Debug, Default)]
pub(crate) struct WaitTimer(Arc<Mutex<Duration>>);

impl WaitTimer {
    pub(crate) fn time<F: Future>(&self, requests: F) -> impl Future<Output = F::Output> {
        TIMER.scope(self.clone(), requests)
    }

    pub(crate) fn elapsed(&self) -> Duration {
        *self.0.lock()
    }
}

#[derive(PartialEq, Eq)]
pub(crate) struct CredentialSnapshot {
    pub(crate) headers: HeaderMap,
    pub(crate) certificate_version: u64,
}

impl CredentialSnapshot {
    /// Waits for a renewal that is in progress, and returns the current credentials.
    pub(crate) async fn take(provider: &dyn HeaderProvider) -> Self {
        while provider.is_renewing() {
            let start = Instant::now();
            tokio::time::sleep(RENEWAL_POLL_INTERVAL).await;
            TIMER
                .try_with(|timer| *timer.0.lock() += start.elapsed())
                .ok();
        }
        Self {
            headers: provider.headers(),
            certificate_version: provider.certificate_version(),
        }
    }

    /// Renews these credentials after the server has rejected them. Returns `None` if there are no newer credentials.
    pub(crate) async fn renew(&self, provider: &dyn HeaderProvider) -> Option<Self> {
        if provider.certificate_version() == self.certificate_version {
            provider.on_unauthorized(&self.headers);
        }
        Some(Self::take(provider).await).filter(|renewed| renewed != self)
    }
}
