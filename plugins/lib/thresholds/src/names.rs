//! The metric names of this crate.

kperf_formats::metric_names! { pub(crate) [
    LATENCY_THRESHOLD,
]}
