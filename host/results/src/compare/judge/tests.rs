use super::*;

#[test]
fn late_sends_matter_only_if_it_may_be_worse_without_them() {
    let samples = |values: [f64; 3], late| {
        let mut samples = Samples::default();
        for value in values {
            samples.add(value, 0.0, late);
        }
        samples
    };
    let verdict = |before_late| {
        let before = samples([0.0, 0.1, 0.2], before_late);
        let after = samples([0.0, 0.1, 0.21], 0.0);
        judge(&before, &after, Sides::Apart, Measure::P50, 0.01, None)
    };
    assert!(matches!(verdict(0.01).verdict, Verdict::CannotTell(_)));
    assert_eq!(verdict(2.0).verdict, Verdict::Late);
    // With an infinite bias, the values before the change may have been better by any amount.
    let endless = verdict(f64::INFINITY);
    assert_eq!(endless.verdict, Verdict::Late);
    assert_eq!(endless.interval.unwrap().1, f64::INFINITY);
}
