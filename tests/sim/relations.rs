//! Metamorphic tests: each relation runs a test in several ways that must agree. The evidence comes from outside the
//! binary: the simulator's audit log and final objects, the JSON report and the exit code.
//!
//! A relation runs a sample of its rows. `KPERF_TEST_ROWS=all` selects every row, and any other value selects the rows
//! whose names contain it. `|` separates alternatives.

pub(crate) mod access_reviews;
mod any_ending;
mod any_output;
mod any_route;
mod any_way_to_run;
mod audit_log;
mod built_in_or_installed;
mod cluster;
mod coverage;
mod differences;
mod execution;
mod input_files;
mod live_and_stored;
mod live_and_stored_gates;
mod no_dead_input;
mod only_the_measurement_counts;
mod output_readers;
mod preview_and_run;
mod scenario;
mod stored_reports;

use std::{
    env,
    fmt::{Debug, Display},
    ops::RangeInclusive,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Mutex,
    thread,
};

use kperf_tests::ProcessOutput;

/// The runs mostly wait, because their rates are low.
const CONCURRENCY: usize = 4;

/// Collects all violations of a row, so that one run shows them all.
#[derive(Default)]
struct Violations {
    messages: Vec<String>,
    /// The output of the row's commands.
    transcript: String,
}

impl Violations {
    fn record(&mut self, output: &ProcessOutput) {
        self.transcript.extend([&*output.stderr, &*output.stdout]);
    }

    fn require(&mut self, holds: bool, violation: impl Display) {
        if !holds {
            self.messages.push(violation.to_string());
        }
    }

    fn require_in(&mut self, subject: &str, actual: u64, expected: RangeInclusive<u64>) {
        self.require(
            expected.contains(&actual),
            format_args!("{subject}: {actual}, expected {expected:?}"),
        );
    }

    fn require_eq<T: PartialEq + Debug>(&mut self, subject: &str, actual: T, expected: T) {
        self.require(
            actual == expected,
            format_args!("{subject}: {actual:?}, expected {expected:?}"),
        );
    }
}

/// Checks the selected rows concurrently, and fails with the violations of all of them.
fn check_rows<Row: Debug + PartialEq + Sync>(
    all: &[Row],
    sample: &[Row],
    check: impl Fn(&Row, &mut Violations) + Sync,
) {
    check_rows_with_concurrency(CONCURRENCY, all, sample, check);
}

fn check_rows_with_concurrency<Row: Debug + PartialEq + Sync>(
    concurrency: usize,
    all: &[Row],
    sample: &[Row],
    check: impl Fn(&Row, &mut Violations) + Sync,
) {
    for row in sample {
        assert!(all.contains(row), "{row:?} is not a row of the relation");
    }
    let selection = env::var("KPERF_TEST_ROWS").ok();
    let rows = Mutex::new(all.iter().filter(|row| {
        match selection.as_deref() {
            None => sample.contains(row),
            Some("all") => true,
            Some(text) => text
                .split('|')
                .any(|part| format!("{row:?}").contains(part)),
        }
    }));
    let next_row = || rows.lock().unwrap().next();
    let failures = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..concurrency {
            scope.spawn(|| {
                while let Some(row) = next_row() {
                    let mut violations = Violations::default();
                    let checked = catch_unwind(AssertUnwindSafe(|| check(row, &mut violations)));
                    violations.require(checked.is_ok(), "the check panicked");
                    if violations.messages.is_empty() {
                        eprintln!("{row:?}: ok");
                        continue;
                    }
                    let failure = format!("{row:?}:\n  {}", violations.messages.join("\n  "));
                    eprintln!("{failure}\n{}", violations.transcript);
                    failures.lock().unwrap().push(failure);
                }
            });
        }
    });
    let failures = failures.into_inner().unwrap();
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}
