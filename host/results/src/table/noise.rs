//! States how large a change the runs could hide, and what would settle the question.

use run_result::{
    comparison::{TOO_FEW_RUNS, format_interval, is_uninformative},
    experiment::{Column, Row},
};

use crate::{
    compare::{
        Cause, abbreviate_list,
        effect::{Effect, MAX_RECOMMENDED_RUNS},
    },
    terminal_summary::format_value,
};

/// Words the remedies for the source of the runs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Advisor<'a> {
    pub(super) is_resumable: bool,
    pub(super) rows: &'a [Row],
}

impl Advisor<'_> {
    /// Quotes the widest interval, as the table shows it. `effects` are the undecided effects of a column.
    pub(super) fn describe(self, column: &Column, effects: &[&Effect]) -> Option<String> {
        let widest = widest(effects.iter().copied())?;
        let alpha = widest.criteria.alpha;
        let is_vague = widest.criteria.is_logarithmic
            && is_uninformative(relative_interval(widest, alpha), "");
        let extent = match is_vague {
            true if effects.iter().any(|effect| effect.is_limited_by_bounds()) => {
                "The runs could hide a change of any size".to_owned()
            }
            true => format!("There are {TOO_FEW_RUNS} to estimate the change"),
            false => format!(
                "The runs could hide a change of {}",
                describe_interval(column, widest, alpha)
            ),
        };
        let remedy = kperf_text::capitalise(&self.remedy(effects));
        Some(format!("{extent}. {remedy}"))
    }

    pub(super) fn remedy(self, effects: &[&Effect]) -> String {
        let is_outlier = |index| {
            effects
                .iter()
                .any(|effect| effect.outliers.contains(&index))
        };
        let runs = self.rows.iter().flat_map(|row| &row.runs).enumerate();
        let outliers = runs.filter(|(index, _)| is_outlier(*index));
        let reports = Vec::from_iter(outliers.map(|(_, run)| run.report.clone()));
        if !reports.is_empty() {
            return format!("{}; {}", Cause::Outliers, self.repeat_runs(reports));
        }
        if effects.iter().any(|effect| effect.is_limited_by_bounds()) {
            return "the values have wide bounds, so more repetitions alone would not settle it"
                .to_owned();
        }
        let needed: Option<Vec<usize>> = effects
            .iter()
            .map(|effect| effect.additional_runs())
            .collect();
        let added = needed.into_iter().flatten().max();
        let repetitions = self
            .rows
            .iter()
            .map(|row| row.runs.len())
            .max()
            .unwrap_or(0);
        match added.map(|added| repetitions + added) {
            Some(runs) if self.is_resumable => {
                format!("about {runs} repetitions would settle it (--resume --repeat {runs})")
            }
            Some(runs) => format!("about {runs} runs of each variant would settle it"),
            None => format!(
                "more than {MAX_RECOMMENDED_RUNS} repetitions would be needed, so use longer runs or a larger tolerance"
            ),
        }
    }

    pub(super) fn add_runs(self) -> &'static str {
        match self.is_resumable {
            true => "add runs with --resume and a higher --repeat",
            false => "add runs",
        }
    }

    /// `reports` are those of the runs to repeat. `--resume` executes only the runs without a report.
    pub(super) fn repeat_runs(self, reports: Vec<String>) -> String {
        match (self.is_resumable, abbreviate_list(reports).as_str()) {
            (true, "") => "repeat the command of the experiment with --resume".to_owned(),
            (true, reports) => format!(
                "remove the reports of those runs ({reports}), and repeat the command of the experiment with --resume"
            ),
            (false, "") => "finish each experiment with --resume".to_owned(),
            (false, reports) => {
                format!("replace the reports of those runs ({reports}) with new reports")
            }
        }
    }
}

pub(super) fn absolute_size(size: f64, column: &Column) -> String {
    format_value(size, &column.unit).replace('%', " percentage points")
}

pub(super) fn widest<'a>(effects: impl Iterator<Item = &'a Effect>) -> Option<&'a Effect> {
    let sizes = effects.map(|effect| (effect.largest_change(effect.criteria.alpha), effect));
    Some(sizes.max_by(|a, b| a.0.total_cmp(&b.0))?.1)
}

/// Returns `-8% to +12%`, or `up to 3 percentage points` for a column without relative changes.
pub(super) fn describe_interval(column: &Column, effect: &Effect, alpha: f64) -> String {
    match effect.largest_change(alpha) {
        size if size.is_infinite() => "any size".to_owned(),
        _ if effect.criteria.is_logarithmic => {
            format_interval(relative_interval(effect, alpha), "")
        }
        size => format!("up to {}", absolute_size(size, column)),
    }
}

fn relative_interval(effect: &Effect, alpha: f64) -> (f64, f64) {
    effect.interval(alpha).map(f64::exp_m1).into()
}

/// One decimal place for values that round to less than 10.
pub(super) fn digits(size: f64) -> String {
    format!("{size:.*}", usize::from(size < 9.95))
}
