//! The metric names of this crate.

kperf_formats::metric_names! { pub(crate) [
    OBJECTS_WITHOUT_TIMES, POD_STARTUP, REACHED,
]}
