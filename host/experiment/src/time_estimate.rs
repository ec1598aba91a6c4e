//! Estimates the duration of an experiment: from the plans of its runs, and then from the runs that have ended.

use std::time::Duration;

pub(super) struct TimeEstimate {
    /// The seconds for which each variant sends load, as far as its plan determines them.
    planned: Vec<f64>,
    /// The seconds of the latest run of each variant, including its set-up, cleanup and commands.
    measured: Vec<Option<f64>>,
}

impl TimeEstimate {
    pub(super) fn new(planned: Vec<f64>) -> Self {
        Self {
            measured: vec![None; planned.len()],
            planned,
        }
    }

    pub(super) fn record(&mut self, variant: usize, duration: Duration) {
        self.measured[variant] = Some(duration.as_secs_f64());
    }

    pub(super) fn total(&self, repeat: usize) -> String {
        match self.planned.iter().sum::<f64>() * repeat as f64 {
            0.0 => "unknown until the first run ends, because it depends on the target".to_owned(),
            seconds => format!(
                "at least {}, without set-up, cleanup and commands",
                format_seconds(seconds)
            ),
        }
    }

    /// Describes the time for runs of these variants. A variant that has not run yet gets the mean overhead of the others.
    pub(super) fn remaining(&self, variants: impl Iterator<Item = usize>) -> Option<String> {
        let pairs = self.measured.iter().zip(&self.planned);
        let overheads: Vec<f64> = pairs
            .filter_map(|(measured, planned)| Some(((*measured)? - planned).max(0.0)))
            .collect();
        let overhead = overheads.iter().sum::<f64>() / overheads.len().max(1) as f64;
        let seconds: f64 = variants
            .map(|variant| self.measured[variant].unwrap_or(self.planned[variant] + overhead))
            .sum();
        let qualifier = if overheads.is_empty() {
            "at least"
        } else {
            "about"
        };
        (seconds > 0.0).then(|| format!("{qualifier} {} left", format_seconds(seconds)))
    }
}

fn format_seconds(seconds: f64) -> String {
    match (seconds / 60.0).round() as u64 {
        0..2 => format!("{} s", seconds.ceil()),
        minutes @ 2..60 => format!("{minutes} min"),
        minutes => format!("{} h {} min", minutes / 60, minutes % 60),
    }
}
