//! Signals that an API server is short of CPU or memory. They explain a component, but never name a cause.

use kperf_cluster::server_metrics::{CpuTimes, InstanceDelta};
use kperf_text::seconds;

/// A CPU limit matters if the server is throttled in this fraction of the CFS periods.
const MIN_THROTTLED_RATIO: f64 = 0.1;
/// A server is saturated if it uses this fraction of its cores.
const SATURATION_RATIO: f64 = 0.8;
/// A server competes for cores if it waits for one at least this much, in cores, and longer than it runs. The Go runtime's
/// idle threads wait too, so this alone does not show that requests were delayed much.
const MIN_WAITING_CORES: f64 = 0.3;
/// A p99 scheduling latency of at least this many seconds indicates too few cores. On an idle server it is a tenth of
/// this.
const MIN_SCHEDULING_LATENCY: f64 = 0.01;
/// From this p99 scheduling latency, in seconds, goroutines queue up for a CPU.
const SATURATED_SCHEDULING_LATENCY: f64 = 0.03;
/// Outside the server's timer, a request waits for a CPU once on its way in and once on its way out.
const WAITS_PER_REQUEST: f64 = 2.0;
/// A signal is stronger than in the baseline if the scheduling latency, or the demand for cores, grew by these factors.
const MIN_LATENCY_GROWTH: f64 = 2.0;
const MIN_DEMAND_GROWTH: f64 = 1.5;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Pressure {
    /// Go's garbage collector ran against the memory limit.
    MemoryLimit,
    /// The fraction of the CFS periods in which the server was throttled.
    Throttled(f64),
    CoresUsed {
        used: f64,
        cores: f64,
    },
    /// The server waited for cores that other processes occupied.
    CoresShared {
        used: f64,
        cores: f64,
        scheduling_latency: f64,
    },
    /// The p99 scheduling latency of goroutines, in seconds.
    SchedulingLatency(f64),
}

impl Pressure {
    pub(super) fn from_instance(instance: &InstanceDelta) -> Option<Self> {
        if instance.counters.limited_gc_cycle > 0.0 && !instance.restarted {
            return Some(Self::MemoryLimit);
        }
        let throttled = throttled_ratio(instance);
        if throttled >= MIN_THROTTLED_RATIO {
            return Some(Self::Throttled(throttled.min(1.0)));
        }
        let scheduling_latency = scheduling_latency(instance);
        if let Some((used, cores)) = instance.cores_used().zip(instance.cores.map(f64::from)) {
            let waiting = waiting_cores(instance);
            if used >= cores * SATURATION_RATIO {
                return Some(Self::CoresUsed { used, cores });
            }
            if waiting >= used.max(MIN_WAITING_CORES) || used + waiting >= cores * SATURATION_RATIO
            {
                return Some(Self::CoresShared {
                    used,
                    cores,
                    scheduling_latency,
                });
            }
        }
        (scheduling_latency >= MIN_SCHEDULING_LATENCY)
            .then_some(Self::SchedulingLatency(scheduling_latency))
    }

    /// Returns true if this signal of `instance` was absent from `baseline`, or clearly weaker there.
    pub(super) fn has_grown(self, instance: &InstanceDelta, baseline: &InstanceDelta) -> bool {
        let demand =
            |delta: &InstanceDelta| delta.cores_used().unwrap_or(0.0) + waiting_cores(delta);
        let is_stronger = match self {
            Self::MemoryLimit => baseline.counters.limited_gc_cycle == 0.0,
            Self::Throttled(ratio) => ratio >= throttled_ratio(baseline) + MIN_THROTTLED_RATIO,
            Self::CoresUsed { cores, .. } => baseline.cores_used() < Some(cores * SATURATION_RATIO),
            Self::CoresShared { .. } => demand(instance) >= demand(baseline) * MIN_DEMAND_GROWTH,
            Self::SchedulingLatency(_) => false,
        };
        let min_latency = scheduling_latency(baseline) * MIN_LATENCY_GROWTH;
        is_stronger || scheduling_latency(instance) >= min_latency.max(MIN_SCHEDULING_LATENCY)
    }

    /// Returns the highest mean time per request that the server may have waited for a CPU outside its own timer. The
    /// wait in a saturated server has no limit.
    pub(super) fn max_delay(self) -> f64 {
        match self {
            Self::SchedulingLatency(latency)
            | Self::CoresShared {
                scheduling_latency: latency,
                ..
            } if latency < SATURATED_SCHEDULING_LATENCY => {
                latency.max(MIN_SCHEDULING_LATENCY) * WAITS_PER_REQUEST
            }
            _ => f64::INFINITY,
        }
    }

    pub(super) fn is_saturation(self) -> bool {
        self.max_delay().is_infinite()
    }

    /// Returns a phrase whose subject is the server.
    pub(super) fn describe(self) -> String {
        match self {
            Self::MemoryLimit => {
                "reached its memory limit (GOMEMLIMIT) and spent its time on garbage collection"
                    .to_owned()
            }
            Self::Throttled(ratio) => format!(
                "reached its CPU limit (throttled in {:.0}% of CFS periods)",
                ratio * 100.0
            ),
            Self::CoresUsed { used, cores } => format!("used {used:.1} of {cores:.0} CPU cores"),
            Self::CoresShared { used, cores, .. } => format!(
                "waited for CPU cores that other processes occupied ({used:.1} of {cores:.0} cores used)"
            ),
            Self::SchedulingLatency(latency) => format!(
                "waited for a CPU (p99 goroutine scheduling latency about {})",
                seconds(latency)
            ),
        }
    }
}

fn throttled_ratio(instance: &InstanceDelta) -> f64 {
    let kernel = instance.counters.cpu_times.as_ref();
    kernel.and_then(CpuTimes::throttled_ratio).unwrap_or(0.0)
}

fn scheduling_latency(instance: &InstanceDelta) -> f64 {
    let p99 = instance.counters.scheduler_latency.quantile(0.99);
    p99.map_or(0.0, |estimate| estimate.value)
}

fn waiting_cores(instance: &InstanceDelta) -> f64 {
    let kernel = instance.counters.cpu_times.as_ref();
    kernel.map_or(0.0, |times| times.waiting) / instance.elapsed.as_secs_f64()
}
