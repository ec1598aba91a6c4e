use super::*;

#[test]
fn phase_durations_scale_proportionally() {
    let seconds = |duration| {
        let load = LoadConfig {
            duration,
            ..LoadConfig::default()
        };
        let specs = specs(&load);
        specs
            .iter()
            .map(|spec| spec["duration"].as_u64().unwrap())
            .collect::<Vec<_>>()
    };
    assert_eq!(seconds(None), [30, 20, 30]);
    assert_eq!(seconds(Some(8)), [3, 2, 3]);
    assert_eq!(seconds(Some(3)), [1, 1, 1]);
    assert_eq!(seconds(Some(u64::MAX)).len(), 3);
}
