use super::*;
use crate::compare::Measure;

#[test]
fn infinite_confidence_bound_is_clamped_for_json() {
    let mut row = Row {
        name: "load".to_owned(),
        measure: Measure::P50,
        unit: "seconds".to_owned(),
        is_primary: true,
        before: 1.0,
        after: 1.0,
        change: 0.0,
        interval: Some((0.0, f64::INFINITY)),
        critical_value: 1.0,
        verdict: Verdict::Masked(crate::compare::Cause::SendLag),
        pass_margin: Some(0.1),
        may_hide_regression: true,
        is_informational: false,
        bound: None,
        forecast: None,
        values: Vec::new(),
        outliers: Vec::new(),
    };
    let high = |row: &Row| {
        row.metrics()
            .into_iter()
            .find(|metric| metric.name == "change_high")
    };
    assert_eq!(high(&row).unwrap().value, f64::MAX);
    row.interval = None;
    assert_eq!(high(&row), None);
}
