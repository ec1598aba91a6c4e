//! States how large a change the runs could hide, and what would settle the question.

use run_result::experiment::Column;

use crate::{
    compare::effect::{Effect, MAX_RECOMMENDED_RUNS},
    terminal_summary::format_value,
};

/// Words the remedies for the source of the runs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Advisor {
    pub(super) is_resumable: bool,
    /// The runs of each variant so far, including invalid runs.
    pub(super) repetitions: usize,
}

impl Advisor {
    /// Describes the effect with the widest interval. `effects` are the undecided effects of a column.
    pub(super) fn describe(self, column: &Column, effects: &[&Effect]) -> Option<String> {
        let widest = effects
            .iter()
            .max_by(|a, b| a.largest_change().total_cmp(&b.largest_change()))?;
        let size = match widest.largest_change() {
            size if size.is_infinite() => "any size".to_owned(),
            size if widest.criteria.is_logarithmic => {
                format!("up to {}", relative_size(size.exp()))
            }
            size => format!("up to {}", absolute_size(size, column)),
        };
        Some(format!(
            "the runs could hide a change of {size}; {}",
            self.remedy(effects)
        ))
    }

    pub(super) fn remedy(self, effects: &[&Effect]) -> String {
        if effects.iter().any(|effect| effect.is_limited_by_bounds()) {
            return "the bounds of the values are too wide for more repetitions to help".to_owned();
        }
        let needed: Option<Vec<usize>> = effects
            .iter()
            .map(|effect| effect.additional_runs())
            .collect();
        let added = needed.into_iter().flatten().max();
        match added.map(|added| self.repetitions + added) {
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
}

pub(super) fn absolute_size(size: f64, column: &Column) -> String {
    format_value(size, &column.unit).replace('%', " percentage points")
}

fn relative_size(ratio: f64) -> String {
    match ratio {
        10_000.0.. => "a factor of more than 10,000".to_owned(),
        2.0.. => format!("a factor of {}", digits(ratio)),
        _ => digits(100.0 * (ratio - 1.0)) + "%",
    }
}

/// One decimal place for values that round to less than 10.
pub(super) fn digits(size: f64) -> String {
    format!("{size:.*}", usize::from(size < 9.95))
}
