use super::*;

#[test]
fn background_load_has_before_during_and_after_phases() {
    let load = MeasuredLoad {
        name: "reads".to_owned(),
        thresholds: Vec::new(),
        spec: Map::from_iter([
            ("rate".to_owned(), json!(20)),
            ("client".to_owned(), json!(5)),
        ]),
    };
    let periods = Periods {
        before: 10,
        during: 20,
        after: 30,
    };
    let profile = measured_profile(&load, periods);
    assert_eq!(
        profile["specs"][1],
        json!({"name": "during", "duration": 20, "rate": 20, "client": 5})
    );
    assert_eq!(profile["specs"].as_array().map(Vec::len), Some(3));
}
