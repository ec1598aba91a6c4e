//! The metric names and finding codes of this crate and of the perfscale plugin.

kperf_formats::metric_names! { pub [
    CHURN_CYCLES, CREATION_RATE, DELETION, WATCH_EVENTS, WATCH_RECONNECTS,
]}

kperf_formats::finding_codes! { pub [
    "": CREATION_FAILED, CREATION_TIMEOUT, DELETION_TIMEOUT, DRY_RUN, NOT_MEASURED, NOT_RUNNING, PREVIEW_INCOMPLETE,
        WORKLOAD;
    "input/": INPUT_IGNORED;
]}
