//! Renders the results of a load by user.

use kperf_report::Report;
use run_result::user::User;

use super::{
    layout::{Layout, Row, Table},
    number_format,
};

const MAX_USERS: usize = 5;

/// Writes the request counts and the response time of each user, the most active first.
pub(super) fn write(report: &Report, out: &mut Layout) {
    let rows = User::from_report(report).into_iter().map(|(name, user)| {
        let counts = [user.sent, user.failed, user.rejected].map(number_format::count);
        let times = user.response_time.into_iter();
        let quantiles = times.flat_map(|times| number_format::quantiles(times, &[0.5, 0.99]));
        Row::new(name, counts.into_iter().chain(quantiles))
    });
    let table = Table::new("By user", &["sent", "failed", "429", "p50", "p99"], rows);
    out.limited_table(table, MAX_USERS);
}
