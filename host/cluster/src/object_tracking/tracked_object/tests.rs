use kube::core::{ApiResource, GroupVersionKind};

use super::*;
use crate::object_tracking::spec::{Check, Milestone, TrackSpec};

pub(crate) fn pod_spec() -> TrackSpec {
    let kind = GroupVersionKind::gvk("", "v1", "Pod");
    TrackSpec::new("pods", ApiResource::from_gvk(&kind), true)
}

pub(crate) fn milestone(name: &str, checks: Vec<Check>) -> Milestone {
    Milestone {
        name: name.into(),
        checks,
        ..Milestone::default()
    }
}

#[test]
fn uid_display_round_trips() {
    for (text, packed) in [
        ("01234567-89ab-cdef-0123-456789abcdef", true),
        ("ffffffff-ffff-ffff-ffff-ffffffffffff", true),
        ("00000000-0000-0000-0000-000000000000", true),
        ("01234567-89AB-cdef-0123-456789abcdef", false),
        ("0123456789ab-cdef-0123-456789abcdef--", false),
        ("node/n-1", false),
        ("", false),
    ] {
        let uid = Uid::new(text);
        assert_eq!(uid.to_string(), text);
        assert_eq!(matches!(uid, Uid::Uuid(_)), packed, "{text}");
    }
}
