//! `kperf:benchmark/prometheus`: queries to the Prometheus server that the user configured.

pub use crate::bindings_v0_1::kperf::benchmark::prometheus::Sample;
use crate::{bindings_v0_1::kperf::benchmark::prometheus, host_call_failure::Failure};

host_functions! {
    PrometheusHost for prometheus {
        query(expression: String) -> Result<Vec<Sample>, Failure>;
    }
}
