//! The ratio of two interleaved series of measurements, with a confidence interval.

use std::fmt;

use kperf_results::statistics::t_critical;

use crate::process_measurement::Usage;

/// Each tail of the 95% confidence interval.
const ALPHA_PER_TAIL: f64 = 0.025;

/// The geometric mean of the ratios within each round, which cancels slow changes in the speed of the machine.
pub(crate) struct PairedRatio {
    log_mean: f64,
    /// Half the width of the confidence interval of `log_mean`; `None` for a single round.
    log_margin: Option<f64>,
}

impl PairedRatio {
    pub(crate) fn new(runs: &[Usage], baseline: &[Usage], value: fn(&Usage) -> f64) -> Self {
        let logs: Vec<f64> = (runs.iter().zip(baseline))
            .map(|(run, baseline)| (value(run) / value(baseline)).ln())
            .collect();
        let count = logs.len() as f64;
        let log_mean = logs.iter().sum::<f64>() / count;
        let log_margin = (logs.len() > 1).then(|| {
            let squares: f64 = logs.iter().map(|log| (log - log_mean).powi(2)).sum();
            t_critical(logs.len() - 1, ALPHA_PER_TAIL) * (squares / (count - 1.0) / count).sqrt()
        });
        Self {
            log_mean,
            log_margin,
        }
    }
}

impl fmt::Display for PairedRatio {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let interval = self.log_margin.map_or_else(String::new, |margin| {
            let [low, high] = [-margin, margin].map(|offset| (self.log_mean + offset).exp());
            format!(" ({low:.2}-{high:.2})")
        });
        f.pad(&format!("{:.2}{interval}", self.log_mean.exp()))
    }
}
