//! Writes the request counts and the response time of each user, the most active first.

use kperf_sdk::report::{Histogram, Report};
use run_result::user::User;

use crate::{
    document::{
        Column::{Number, Text},
        Document, Row,
    },
    inline,
    latency_tables::{with_percentile_columns, with_percentiles},
};

pub(crate) fn write(report: &Report, document: &mut Document) {
    let no_samples = Histogram::default();
    let rows: Vec<Row> = User::from_report(report)
        .into_iter()
        .map(|(name, user)| {
            let mut cells = vec![inline::code(name)];
            cells.extend([user.sent, user.failed, user.rejected].map(inline::count));
            with_percentiles(cells, user.response_time.unwrap_or(&no_samples))
        })
        .collect();
    let columns = [
        Text("User"),
        Number("Sent"),
        Number("Failed"),
        Number("429"),
    ];
    document.table("By user", &with_percentile_columns(&columns), &rows);
}
