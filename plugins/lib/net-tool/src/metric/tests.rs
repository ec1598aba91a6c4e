use super::*;
use crate::{ErrorClass, names::metric::DURATION_SECONDS};

#[test]
fn rejects_negative_non_finite_and_duplicate_metrics() {
    let mut metrics = Metrics::default();
    for value in [-1.0, f64::NAN, f64::INFINITY] {
        let error = metrics.add(DURATION_SECONDS, value).unwrap_err();
        assert_eq!(error.class, ErrorClass::Malformed);
    }
    metrics.add(DURATION_SECONDS, 0.0).unwrap();
    assert!(metrics.add(DURATION_SECONDS, 1.0).is_err());
    metrics
        .add_labelled(DURATION_SECONDS, 1.0, &[("test", "x")])
        .unwrap();
    assert_eq!(metrics.finish().len(), 2);
}

#[test]
fn derives_unit_from_metric_name_suffix() {
    for (name, unit) in [
        ("bandwidth_bits_per_second", "bits-per-second"),
        ("message_rate_per_second", "per-second"),
        ("latency_p99_9_seconds", "seconds"),
        ("sent_bytes", "bytes"),
        ("cpu_local_percent", "percent"),
        ("lost_ratio", "ratio"),
        ("retransmits", "count"),
    ] {
        assert_eq!(Metric::unit_for_name(name), unit, "{name}");
    }
}
