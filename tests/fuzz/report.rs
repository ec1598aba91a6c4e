//! Fuzzes merging, comparing and rendering reports.
#![no_main]

use kperf_results::{
    compare::compare,
    merge::{Options, merge_all},
    stored_report::{self, SavedResults},
    terminal_summary::{Style, render_report},
};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let name = |_: &&[u8]| "a.json".to_owned();
    let outcome = merge_all(
        Options::default(),
        &[bytes, bytes],
        1,
        name,
        |bytes, buffer| {
            buffer.extend_from_slice(bytes);
            Ok(())
        },
    );
    if let Some(merged) = outcome.merged {
        render_report(&merged.evaluate(&[], 10).report, Style::default());
    }
    if let Ok(report) = stored_report::load(bytes).and_then(SavedResults::into_report) {
        render_report(&report, Style::default());
        compare(&[report.clone()], &[report], &[]);
    }
});
