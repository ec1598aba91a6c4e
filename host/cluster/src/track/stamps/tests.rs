use super::*;

fn resource(plural: &str) -> Resource {
    Resource {
        group: String::new(),
        version: "v1".into(),
        plural: plural.into(),
        kind: String::new(),
        namespaced: true,
        verbs: Vec::new(),
        subresources: Vec::new(),
    }
}

#[test]
fn objects_are_told_apart() {
    let stamps = Stamps::default();
    let (pods, jobs) = (resource("pods"), resource("jobs"));
    let at = |sent_ns| Stamp {
        sent_ns,
        answered_ns: sent_ns + 1,
    };
    stamps.put(&pods, "a", "bc", "u", at(1));
    stamps.put(&pods, "ab", "c", "u", at(2));
    stamps.put(&jobs, "a", "bc", "u", at(3));
    stamps.put(&jobs, "a", "bc", "v", at(4));
    // The same object, applied later.
    stamps.put(&jobs, "a", "bc", "u", at(5));
    assert_eq!(stamps.get(&pods, "a", "bc", "u"), Some(at(1)));
    assert_eq!(stamps.get(&pods, "ab", "c", "u"), Some(at(2)));
    assert_eq!(stamps.get(&jobs, "a", "bc", "u"), Some(at(3)));
    assert_eq!(stamps.get(&jobs, "a", "bc", "v"), Some(at(4)));
    assert_eq!(stamps.get(&jobs, "a", "bc", "w"), None);
    assert_eq!(stamps.get(&jobs, "ab", "c", "u"), None);
    assert_eq!(stamps.len(), 4);
}

#[test]
fn without_a_uid_the_name_has_to_do() {
    let (stamps, pods) = (Stamps::default(), resource("pods"));
    let stamp = Stamp {
        sent_ns: 1,
        answered_ns: 2,
    };
    stamps.put(&pods, "a", "b", "", stamp);
    assert_eq!(stamps.get(&pods, "a", "b", ""), Some(stamp));
    // A tracker reports this string as the UID.
    assert_eq!(stamps.get(&pods, "a", "b", "a/b"), Some(stamp));
}

#[test]
fn an_entry_is_small() {
    // After growing, a hash table is at least 7/16 full, and it has one control byte for each entry.
    let entry = size_of::<(u128, Stamp)>() + 1;
    assert!(entry * 16 / 7 <= 100, "{entry}");
}
