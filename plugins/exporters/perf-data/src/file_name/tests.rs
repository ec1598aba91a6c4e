use super::*;
use crate::summaries::Data;

fn named(name: &str, test: &str) -> Named {
    Named {
        name: name.to_owned(),
        test: test.to_owned(),
        data: Data::Written(String::new()),
    }
}

fn names(all: &[(&str, &str)]) -> Vec<String> {
    let all: Vec<Named> = all.iter().map(|(name, test)| named(name, test)).collect();
    of(&all, "2024-07-29T19:29:52Z")
}

#[test]
fn a_name_is_clusterloader2_s() {
    assert_eq!(
        names(&[("StatelessPodStartupLatency_PodStartupLatency", "test")]),
        ["StatelessPodStartupLatency_PodStartupLatency_test_2024-07-29T19:29:52Z.json"]
    );
}

#[test]
fn hostile_names_stay_one_step_within_the_limit() {
    let long = "ü".repeat(300);
    let all = names(&[("../../etc", "a\\b\0c\nd"), (&long, ""), (&long, "x")]);
    assert_eq!(all[0], "_._.._etc_a_b_c_d_2024-07-29T19:29:52Z.json");
    for name in &all {
        assert!(name.len() <= MAX_NAME_BYTES, "{}", name.len());
        assert!(!name.contains('/') && !name.chars().any(char::is_control));
        assert!(name.ends_with(".json"));
    }
    assert_ne!(all[1], all[2], "truncated names must be unique");
}

#[test]
fn names_that_meet_are_numbered() {
    assert_eq!(
        names(&[("a/b", "t"), ("a_b", "t"), ("a\\b", "t")]),
        [
            "a_b_t_2024-07-29T19:29:52Z.json",
            "a_b_t_2024-07-29T19:29:52Z_2.json",
            "a_b_t_2024-07-29T19:29:52Z_3.json"
        ]
    );
}
