//! The metric names and finding codes of this crate.

kperf_formats::metric_names! { pub(crate) [
    CREATE_TO_READY, HIGHEST_COUNT, HIGHEST_RATE, LOWEST_COUNT_MISSED, LOWEST_RATE_MISSED,
    POD_STARTUP, REACHED, SEARCH_STEP, SERVER_OBSERVED_TIME,
]}

kperf_formats::finding_codes! { pub(crate) [
    "": CAPACITY_UNCERTAIN, DRY_RUN, INCONCLUSIVE;
    "server/": SERVER_UNEVEN_LOAD;
]}
