//! A statistic of the samples of a latency, with all bounds except those of missing work.

use super::Population;
use crate::{
    estimate::{Estimate, GeneratorEffect, LatencyStatistic, Uncertainty},
    histogram::quantile_seconds,
    threshold::Statistic,
};

impl Population<'_> {
    /// Has the bounds of the load generator, of timestamps in whole seconds, and of late first events. Returns `None`
    /// without samples.
    pub(in crate::threshold) fn estimate(
        &self,
        statistic: Statistic,
        generator: Option<&GeneratorEffect>,
    ) -> Option<Estimate> {
        let times = self.latencies.times;
        let (value, statistic) = match statistic {
            Statistic::Quantile(q) => (quantile_seconds(times, q)?, LatencyStatistic::Quantile(q)),
            _ if times.count == 0 => return None,
            Statistic::Min => (times.min_ns as f64 / 1e9, LatencyStatistic::Quantile(0.0)),
            Statistic::Max => (times.max_ns as f64 / 1e9, LatencyStatistic::Quantile(1.0)),
            _ => (times.mean_ns / 1e9, LatencyStatistic::Mean),
        };
        let mut estimate = Estimate::exact(value);
        if self.has_whole_seconds {
            // The load generator does not affect the timestamps of objects.
            estimate = estimate.within_a_second(value);
        } else if let Some(generator) = generator {
            estimate = generator.bound_latency(estimate, self.latencies, statistic);
        }
        let delays_ns = self.start_delays.iter().map(|delay| match statistic {
            LatencyStatistic::Quantile(q) => delay.quantile_ns(q),
            LatencyStatistic::Mean => delay.mean_ns,
        });
        let upper = value + delays_ns.max().unwrap_or(0) as f64 / 1e9;
        Some(estimate.widen(value, upper, Uncertainty::LateFirstEvent))
    }
}
