use serde_json::json;

use super::*;

fn pod(phase: &str, ready: bool, terminating: bool) -> Member {
    let mut value = json!({
        "metadata": {"uid": "u"},
        "status": {"phase": phase, "conditions": [{"type": "Ready", "status": if ready {"True"} else {"False"}}]},
    });
    if terminating {
        value["metadata"]["deletionTimestamp"] = json!("2001-01-01T00:00:00Z");
    }
    Member::from_object(&value)
}

#[test]
fn per_owner_pod_counts_track_pod_state_changes() {
    let mut members = Members::default();
    let mut set = |name: &str, member: Option<Member>| {
        members.set(
            Kind::Pod,
            "ns",
            name,
            member.map(|member| ("owner".to_owned(), member)),
        );
        members.counts("owner")
    };
    set("a", Some(pod("Pending", false, false)));
    set("b", Some(pod("Running", true, false)));
    set("c", Some(pod("Running", true, true)));
    let counts = set("d", Some(pod("Succeeded", false, false)));
    let expected = Counts {
        total: 4,
        active: 2,
        ready: 1,
        terminating: 1,
        succeeded: 1,
        failed: 0,
    };
    assert_eq!(counts, expected);
    // Recording the same state again changes nothing.
    assert_eq!(set("b", Some(pod("Running", true, false))), expected);
    for name in ["a", "b", "c"] {
        set(name, None);
    }
    assert_eq!(set("d", None), Counts::default());
}
