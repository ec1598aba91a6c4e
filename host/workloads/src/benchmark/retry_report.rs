//! Reports how many of a benchmark's requests were retried.

use kperf_cluster::{
    observe::{PlannedRestart, RestartStage},
    session::RetryStats,
};
use kperf_report as report;
use kperf_results::{
    names::{code, metric},
    report_builder::ExtraResults,
};

/// The API server's response if it cannot call a webhook.
const WEBHOOK_ERROR: &str = "http/500";

/// The planned restart of a program that serves webhooks.
pub(super) struct WebhookOutage {
    program: String,
    restart: PlannedRestart,
    /// The retries after a [`WEBHOOK_ERROR`] until the kill, and until the program was ready again.
    retries_at_start: Option<u64>,
    retries_at_end: Option<u64>,
}

impl WebhookOutage {
    pub(super) fn new(program: &str, restart: &PlannedRestart) -> Self {
        Self {
            program: program.to_owned(),
            restart: restart.clone(),
            retries_at_start: None,
            retries_at_end: None,
        }
    }

    /// Returns when the restart is over.
    pub(super) async fn follow(&mut self, retries: &RetryStats) {
        self.restart.wait_for(RestartStage::Killing).await;
        self.retries_at_start = Some(webhook_errors(retries));
        self.restart.wait_for(RestartStage::Over).await;
        self.retries_at_end = Some(webhook_errors(retries));
    }

    /// A server that had as many errors before the kill has another problem.
    fn has_rejected_requests(&self, retries: &RetryStats) -> bool {
        let at_end = (self.retries_at_end).unwrap_or_else(|| webhook_errors(retries));
        (self.retries_at_start).is_some_and(|before| at_end.saturating_sub(before) > before)
    }
}

fn webhook_errors(retries: &RetryStats) -> u64 {
    retries.by_class().get(WEBHOOK_ERROR).copied().unwrap_or(0)
}

/// Adds the metric `api_retries` for each error class, and a warning with the total.
pub(super) fn report(
    retries: &RetryStats,
    outage: Option<&WebhookOutage>,
    results: &mut ExtraResults,
) {
    let by_class = retries.by_class();
    if by_class.is_empty() {
        return;
    }
    results
        .metrics
        .extend(by_class.iter().map(|(class, count)| report::Metric {
            name: metric::API_RETRIES.to_string(),
            value: *count as f64,
            unit: "requests".to_owned(),
            labels: report::labels([("class", class.as_str())]),
        }));
    let total: u64 = by_class.values().sum();
    let noun = if total == 1 { "retry" } else { "retries" };
    let classes: Vec<String> = by_class
        .iter()
        .map(|(class, count)| format!("{count} x {class}"))
        .collect();
    let mut message = format!("{total} {noun} of API requests: {}", classes.join(", "));
    let outage = outage.filter(|outage| outage.has_rejected_requests(retries));
    message.extend(outage.map(|WebhookOutage { program, .. }| {
        format!(
            ". The API server rejected requests during the restart of `{program}`, because that program's webhook was down. \
             A request that succeeded in a retry does not count as failed, and its latency includes the outage"
        )
    }));
    results
        .findings
        .push(report::Finding::warning(code::API_RETRIES, message));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes the retries before, during and after the outage. Without the last number, the program does not come back.
    async fn warning(class: &str, before: u64, during: u64, after: Option<u64>) -> String {
        let (restart, retries) = (PlannedRestart::default(), RetryStats::default());
        let mut outage = WebhookOutage::new("manager", &restart);
        let run = async {
            retries.add(class, before);
            restart.stage.send_replace(RestartStage::Starting);
            tokio::task::yield_now().await;
            retries.add(class, during);
            if after.is_some() {
                restart.stage.send_replace(RestartStage::Over);
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            () = outage.follow(&retries) => {}
            () = run => {}
        }
        retries.add(class, after.unwrap_or(0));
        let mut results = ExtraResults::default();
        report(&retries, Some(&outage), &mut results);
        results.findings.remove(0).message
    }

    #[tokio::test]
    async fn blames_the_webhook_only_for_server_errors_during_its_outage() {
        for (class, before, during, after, is_blamed) in [
            ("http/500", 0, 60, Some(11), true),
            ("http/500", 1, 60, None, true),
            ("http/500", 0, 0, Some(60), false),
            ("http/500", 60, 6, Some(60), false),
            ("http/429", 0, 60, Some(0), false),
        ] {
            let warning = warning(class, before, during, after).await;
            let has_cause = warning.contains("restart of `manager`");
            assert_eq!(has_cause, is_blamed, "{warning}");
        }
    }
}
