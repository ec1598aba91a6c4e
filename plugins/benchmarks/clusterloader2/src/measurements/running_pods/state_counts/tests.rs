use super::*;

fn pod(captures: [&str; 4]) -> ObjectRecord {
    ObjectRecord {
        namespace: "n".to_owned(),
        name: "p".to_owned(),
        uid: "u".to_owned(),
        earliest_start_ns: 0,
        sent_ns: 0,
        response_ns: 0,
        timestamps: Vec::new(),
        captures: captures.map(str::to_owned).into(),
    }
}

#[test]
fn counts_each_pod_in_exactly_one_state() {
    let mut states = PodStates::default();
    for captures in [
        ["\"Running\"", "\"True\"", "\"n\"", ""],
        ["\"Running\"", "\"False\"", "\"n\"", ""],
        ["\"Pending\"", "", "\"n\"", ""],
        ["\"Pending\"", "", "", ""],
        ["\"Succeeded\"", "", "\"n\"", "\"t\""],
        ["\"Running\"", "\"True\"", "\"n\"", "\"t\""],
    ] {
        states.add(&pod(captures));
    }
    assert_eq!(
        states.describe(9).to_string(),
        "4 out of 9 created, 1 running, 1 pending scheduled, 1 not scheduled, 1 inactive, 1 terminating, \
         0 unknown, 1 runningButNotReady"
    );
    assert!(!states.are_exactly(1));
    let mut single_ready = PodStates::default();
    single_ready.add(&pod(["\"Running\"", "\"True\"", "\"n\"", ""]));
    assert!(
        single_ready.are_exactly(1) && !single_ready.are_exactly(0) && !single_ready.are_exactly(2)
    );
    assert!(PodStates::default().are_exactly(0));
}
