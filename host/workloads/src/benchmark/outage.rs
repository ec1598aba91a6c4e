//! Stops a benchmark whose API server stays unreachable for `--max-outage`.

use std::{sync::Arc, time::Duration};

use kperf_cluster::{Session, api::Code};
use kperf_report::{ConditionKind, Severity};
use kperf_results::names::code;
use tokio::time::{sleep, timeout};

use super::{result_recorder::Recorder, shared::Shared};

const PROBE_INTERVAL: Duration = Duration::from_millis(500);
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct OutageMonitor {
    session: Arc<Session>,
    recorder: Arc<Recorder>,
    max_outage: Option<Duration>,
}

impl OutageMonitor {
    pub(super) fn new(shared: &Shared) -> Self {
        Self {
            session: Arc::clone(&shared.session),
            recorder: Arc::clone(&shared.recorder),
            max_outage: shared.benchmark.max_outage,
        }
    }

    /// Never returns.
    pub(super) async fn run(&self) {
        while let Some(limit) = self.max_outage {
            // A slow response starts no outage, however short the limit is.
            let is_exceeded = self.is_unreachable().await
                && timeout(limit, self.wait_for_server()).await.is_err();
            if is_exceeded && !self.session.stop().is_stopped() {
                let message = format!(
                    "benchmark stopped early: no response from the server for {} (--max-outage)",
                    kperf_text::seconds(limit.as_secs_f64())
                );
                self.recorder
                    .add_final_finding(Severity::Error, code::TARGET_AWAY, message);
                self.recorder.record(ConditionKind::ServerUnreachable);
                self.session.stop().stop();
            }
            sleep(PROBE_INTERVAL).await;
        }
        std::future::pending().await
    }

    /// With `--max-outage`, waits until the server responds or the run is stopped.
    pub(super) async fn wait_for_server(&self) {
        while self.max_outage.is_some()
            && !self.session.stop().is_stopped()
            && self.is_unreachable().await
        {
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// APF exempts this path. Any status shows that the server is reachable.
    async fn is_unreachable(&self) -> bool {
        let cluster = self.session.cluster().clone().with_timeout(PROBE_TIMEOUT);
        cluster
            .get_path("/livez", 1024)
            .await
            .is_err_and(|failure| {
                failure.status == 0 && matches!(failure.code, Code::Unreachable | Code::Timeout)
            })
    }
}
