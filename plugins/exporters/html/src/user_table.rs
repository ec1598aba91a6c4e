//! Renders the request counts and the response time of each user, the most active first.

use kperf_sdk::report::{Histogram, Report};
use maud::Html;
use run_result::user::User;

use crate::{
    report_tables::{percentile_cells, with_percentile_columns},
    table::{Cell, table},
};

pub(crate) fn render(report: &Report) -> Html {
    let no_samples = Histogram::default();
    let rows: Vec<(String, Vec<Cell>)> = User::from_report(report)
        .into_iter()
        .map(|(name, user)| {
            let times = user.response_time.unwrap_or(&no_samples);
            let cells = [user.sent, user.failed, user.rejected]
                .into_iter()
                .map(Cell::count)
                .chain(percentile_cells(times));
            (name.to_owned(), cells.collect())
        })
        .collect();
    table(
        "By user",
        &with_percentile_columns(&["user", "sent", "failed", "429"]),
        &rows,
    )
}
