use std::path::Path;

use super::*;

#[test]
fn runner_group_name_includes_load_name_run_id_and_index() {
    for (load, index, expected) in [
        ("load", 0, "load-0f00ba"),
        (
            "1_Long name of a load, longer than any",
            2,
            "long-name-of-a-load--longe-0f00ba-2",
        ),
        ("", 0, "load-0f00ba"),
    ] {
        let name = unique_name(load, "r66aabbcc-0f00ba", index);
        assert_eq!(name, expected);
        assert!(name.len() <= 40);
    }
}

#[test]
fn records_per_request_samples_only_for_small_request_totals() {
    let parts_for = |spec: &str, runners| {
        let text = format!(
            "version: 1\nspecs: [{{{spec}, requests: [{{shares: 1, staleList: {{version: v1, resource: pods}}}}]}}]"
        );
        let (_, resolved) =
            super::super::load_request::parse_profile("x", &text, Path::new("profile")).unwrap();
        report_parts(&resolved, runners)
    };
    assert_eq!(parts_for("total: 1000", 10), Some(1));
    assert_eq!(parts_for("total: 100000", 10), Some(6));
    assert_eq!(parts_for("total: 100000", 11), None);
    assert_eq!(parts_for("total: 100001", 1), None);
    assert_eq!(parts_for("duration: 5", 1), None);
}
