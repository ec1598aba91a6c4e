use super::*;

#[test]
fn object_names_parse_back_to_dataset_name_and_index() {
    for kind in DataKind::ALL {
        for set in ["a", "a-1", "a-b-c", "7"] {
            let name = kind.member_name(set, 12);
            assert_eq!(kind.parse_member_name(&name), Some((set, 12)), "{name}");
        }
    }
    let cm = DataKind::ConfigMap;
    assert_eq!(cm.member_name("x", 0), "runkperf-cm-x-0");
    for name in [
        "runkperf-cm-x",
        "runkperf-cm-x-",
        "runkperf-cm-x-01",
        "runkperf-cm--1",
        "runkperf-secret-x-1",
        "kube-root-ca.crt",
    ] {
        assert_eq!(cm.parse_member_name(name), None, "{name}");
    }
}
