use kperf_results::compare::{Change, Measure, Row, Verdict};

use super::*;

#[test]
fn sparkline_marks_change_points_and_downsamples() {
    let row = Row {
        name: "load".to_owned(),
        measure: Measure::P50,
        unit: "seconds".to_owned(),
        is_primary: true,
        before: 1.0,
        after: 2.0,
        change: 1.0,
        interval: None,
        critical_value: 1.0,
        verdict: Verdict::Regression,
        pass_margin: None,
        may_hide_regression: false,
        forecast: None,
        values: Vec::new(),
        is_informational: false,
        bound: None,
        outliers: Vec::new(),
    };
    let render = |values: &[f64], run: usize| {
        sparkline(&Trend {
            values: values.iter().map(|value| Some(*value)).collect(),
            changes: vec![Change {
                run,
                row: row.clone(),
            }],
            last: row.clone(),
        })
    };
    assert_eq!(render(&[1.0, 1.0, 1.5, 2.0, 2.0], 3), "▁▁▅│██");
    assert_eq!(render(&[1.0, 1.01, 1.0, 1.01], 9), "▁▁▁▁");
    let values = [[1.0; 95], [2.0; 95]].concat();
    let chart = render(&values, 95);
    assert_eq!(chart, format!("{}│{}", "▁".repeat(19), "█".repeat(19)));
}
