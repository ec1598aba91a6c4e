//! The metric names and finding codes of this crate.

kperf_formats::metric_names! { pub(crate) [
    IMPACT_ERROR_RATIO, IMPACT_LATENCY, IMPACT_LONGEST_GAP, IMPACT_NEVER_SENT, INCIDENT_BEGIN, INCIDENT_DEGRADED,
    INCIDENT_END, INCIDENT_RECOVERY, INCIDENT_SLOWDOWN, WORKFLOW_FAILED,
]}

kperf_formats::finding_codes! { pub(crate) [
    "": COMMAND_ENDED, DATABASE_FULL, DRY_RUN, INCONCLUSIVE, LATE_END, PREVIEW_INCOMPLETE;
]}
