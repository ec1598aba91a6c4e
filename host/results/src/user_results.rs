//! The results of a load by user. A generator assigns its requests to users with the template hint `user`.

use kperf_report::{self as report, Distribution, Metric, Series};
pub use run_result::user::{LABEL as USER_LABEL, covers as is_user_result};

use crate::names::metric;

/// `user` is the sum of a user's requests, named after the user.
pub(crate) fn metrics(user: &Series) -> [Metric; 3] {
    let rejected = user.errors.get("http/429").copied().unwrap_or(0);
    let mut metrics = [
        Metric::new(metric::USER_SENT, user.sent as f64, "count"),
        Metric::new(metric::USER_FAILED, user.failed as f64, "count"),
        Metric::new(metric::USER_REJECTED, rejected as f64, "count"),
    ];
    for metric in &mut metrics {
        metric.labels = labels(user);
    }
    metrics
}

pub(crate) fn distribution(user: &Series) -> Distribution {
    Distribution {
        name: metric::USER_RESPONSE.to_string(),
        labels: labels(user),
        times: user.response_time.clone(),
        missing: (user.succeeded + user.failed).saturating_sub(user.response_time.count),
    }
}

fn labels(user: &Series) -> report::Labels {
    report::labels([(USER_LABEL, user.name.as_str())])
}
