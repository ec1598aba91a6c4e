//! The metric names and finding codes of this crate.

kperf_formats::metric_names! { pub(crate) [
    JOBS_BEGUN, JOBS_COMPLETED, JOB_COMPLETION, RESTARTS_COMPLETED, WATCHES, WATCH_EVENTS,
]}

kperf_formats::finding_codes! { pub(crate) [
    "": DRY_RUN;
]}
