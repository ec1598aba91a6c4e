//! The flags that define the table of an experiment.

use clap::Args;
use kperf_experiment::journal::TableOptions;

#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct TableArgs {
    /// Column of the table, such as 'response p99'.
    ///
    /// The left side of a threshold, optionally followed by `as TITLE`. The first column is the main result. Each kind of
    /// run has default columns. Repeatable.
    #[arg(long = "column", value_name = "EXPRESSION", hide_short_help = true)]
    pub columns: Vec<String>,
    /// Value that the other variants are compared with.
    #[arg(long, value_name = "NAME=VALUE", hide_short_help = true)]
    pub baseline: Option<String>,
    /// Largest acceptable regression, such as 5%.
    ///
    /// The result is a pass only if the runs rule out a larger regression.
    /// The measures are those of `compare`, as in 'p99 10%'. Repeatable.
    #[arg(
        long = "tolerance",
        value_name = "[MEASURE] PERCENT",
        hide_short_help = true
    )]
    pub tolerances: Vec<String>,
    /// Exit with code 3 if a regression cannot be ruled out [default: true].
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", hide_possible_values = true, hide_short_help = true)]
    pub fail_on_inconclusive: Option<bool>,
}

impl TableArgs {
    pub fn to_options(&self) -> TableOptions {
        TableOptions {
            columns: self.columns.clone(),
            baseline: self.baseline.clone(),
            tolerances: self.tolerances.clone(),
            fail_on_inconclusive: self.fail_on_inconclusive,
            is_sequential: false,
        }
    }
}
