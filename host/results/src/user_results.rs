//! The results of a load by user. A generator assigns its requests to users with the template hint `user`.

use kperf_report::{self as report, Distribution, Metric, Series};
pub use run_result::user::{LABEL as USER_LABEL, covers as is_user_result};

/// Name of the distribution of a user's response times.
pub const USER_RESPONSE: &str = "user_response";
/// Names of the metrics that count a user's requests: all, the failed, and those that failed with HTTP 429.
pub const USER_SENT: &str = "user_sent";
pub const USER_FAILED: &str = "user_failed";
pub const USER_REJECTED: &str = "user_rejected";

/// `user` is the sum of a user's requests, named after the user.
pub(crate) fn metrics(user: &Series) -> [Metric; 3] {
    let rejected = user.errors.get("http/429").copied().unwrap_or(0);
    let mut metrics = [
        Metric::new(USER_SENT, user.sent as f64, "count"),
        Metric::new(USER_FAILED, user.failed as f64, "count"),
        Metric::new(USER_REJECTED, rejected as f64, "count"),
    ];
    for metric in &mut metrics {
        metric.labels = labels(user);
    }
    metrics
}

pub(crate) fn distribution(user: &Series) -> Distribution {
    Distribution {
        name: USER_RESPONSE.to_owned(),
        labels: labels(user),
        times: user.response_time.clone(),
        missing: 0,
    }
}

fn labels(user: &Series) -> report::Labels {
    report::labels([(USER_LABEL, user.name.as_str())])
}
