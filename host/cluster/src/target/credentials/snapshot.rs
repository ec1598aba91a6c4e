//! The credentials of one request outside the engine, and their renewal after a 401.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use http::HeaderMap;
use kperf_engine::config::HeaderProvider;

const RENEWAL_POLL_INTERVAL: Duration = Duration::from_millis(20);

tokio::task_local! {
    /// The kube client between [`time_waits`] and the wait cannot pass a value.
    static WAITED: Cell<Duration>;
}

/// Returns the output of `requests`, and how long they waited for renewed credentials.
pub(crate) async fn time_waits<T>(requests: impl Future<Output = T>) -> (T, Duration) {
    let timed = async { (requests.await, WAITED.with(Cell::get)) };
    WAITED.scope(Cell::default(), timed).await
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
            let add_wait = |waited: &Cell<Duration>| waited.set(waited.get() + start.elapsed());
            WAITED.try_with(add_wait).ok();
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
