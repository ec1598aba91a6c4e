use super::*;
use crate::summaries::SummaryData;

fn summary(name: &str, test: &str) -> Summary {
    Summary {
        name: name.to_owned(),
        test: test.to_owned(),
        data: SummaryData::Document(String::new()),
    }
}

fn file_names(names: &[(&str, &str)]) -> Vec<String> {
    let summaries: Vec<Summary> = names
        .iter()
        .map(|(name, test)| summary(name, test))
        .collect();
    for_summaries(&summaries, "2024-07-29T19:29:52Z")
}

#[test]
fn file_name_matches_clusterloader2_format() {
    assert_eq!(
        file_names(&[("StatelessPodStartupLatency_PodStartupLatency", "test")]),
        ["StatelessPodStartupLatency_PodStartupLatency_test_2024-07-29T19:29:52Z.json"]
    );
}

#[test]
fn sanitises_and_truncates_unsafe_file_names() {
    let long = "ü".repeat(300);
    let names = file_names(&[("../../etc", "a\\b\0c\nd"), (&long, ""), (&long, "x")]);
    assert_eq!(names[0], "_._.._etc_a_b_c_d_2024-07-29T19:29:52Z.json");
    for name in &names {
        assert!(name.len() <= MAX_NAME_BYTES, "{}", name.len());
        assert!(!name.contains('/') && !name.chars().any(char::is_control));
        assert!(name.ends_with(".json"));
    }
    assert_ne!(names[1], names[2], "truncated names must be unique");
}

#[test]
fn colliding_file_names_get_numeric_suffix() {
    assert_eq!(
        file_names(&[("a/b", "t"), ("a_b", "t"), ("a\\b", "t")]),
        [
            "a_b_t_2024-07-29T19:29:52Z.json",
            "a_b_t_2024-07-29T19:29:52Z_2.json",
            "a_b_t_2024-07-29T19:29:52Z_3.json"
        ]
    );
}
