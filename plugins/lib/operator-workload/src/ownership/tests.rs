use super::*;

const POD_SOURCE: usize = 1;

/// A watch event: the object's UID, and the UID of its owner or an empty string. A UID starts with its kind.
#[derive(Clone, Copy, Debug)]
enum Event {
    Pod(&'static str, &'static str),
    /// A deletion that the host has inferred, so it has no owner references.
    PodDeleted(&'static str),
    Owner(&'static str, &'static str),
    OwnerDeleted(&'static str),
    /// The retention of all deleted objects ends.
    Expiry,
}

use Event::{Expiry, Owner, OwnerDeleted, Pod, PodDeleted};

/// The root that receives an observation, the index of the event whose time it has, and whether it is a deletion.
type Delivery = (&'static str, u64, bool);

fn references(uid: &str) -> Vec<OwnerReference> {
    let kind = uid.split_once('-').map(|(kind, _)| kind);
    Vec::from_iter(kind.map(|kind| OwnerReference {
        api_version: "example.com/v1beta1".to_owned(),
        kind: kind.to_owned(),
        name: uid.to_lowercase(),
        uid: uid.to_owned(),
    }))
}

fn apply(events: &[Event]) -> (Ownership, Vec<Observation>) {
    let mut ownership = Ownership::new(Kind::new("example.com/v1", "Claim"));
    let mut delivered = Vec::new();
    for (received_ns, event) in (0..).zip(events) {
        let (uid, owner) = match *event {
            Pod(uid, owner) | Owner(uid, owner) => (uid, owner),
            PodDeleted(uid) | OwnerDeleted(uid) => (uid, ""),
            Expiry => ("", ""),
        };
        let mut observation = Observation::deletion(POD_SOURCE, uid, "", received_ns);
        observation.event.name = uid.to_lowercase();
        observation.event.deleted = matches!(event, PodDeleted(_) | OwnerDeleted(_));
        delivered.extend(match event {
            Pod(..) | PodDeleted(_) => ownership.on_child(observation, references(owner)),
            Owner(..) | OwnerDeleted(_) => {
                ownership.on_owner(&observation.event, references(owner))
            }
            Expiry => {
                ownership.expire(2 * RETENTION_NS);
                Vec::new()
            }
        });
    }
    (ownership, delivered)
}

#[test]
fn attributes_children_to_their_root() {
    let (pod, sandbox) = (Pod("Pod-1", "Sandbox-1"), Owner("Sandbox-1", "Claim-1"));
    let pooled = Owner("Sandbox-1", "Pool-1");
    #[rustfmt::skip]
    let cases: [(&str, &[Event], &[Delivery]); 11] = [
        ("direct child",       &[Pod("Pod-1", "Claim-1")],                          &[("Claim-1", 0, false)]),
        ("owner first",        &[sandbox, pod],                                     &[("Claim-1", 1, false)]),
        ("child first",        &[pod, pod, pod, sandbox],                           &[("Claim-1", 0, false), ("Claim-1", 2, false)]),
        ("three levels",       &[pod, Owner("Sandbox-1", "Set-1"), Owner("Set-1", "Claim-1")], &[("Claim-1", 0, false)]),
        ("other root",         &[pod, pooled, Owner("Pool-1", "")],                 &[]),
        ("cycle",              &[pod, pooled, Owner("Pool-1", "Sandbox-1")],        &[]),
        ("adopted owner",      &[pooled, pod, pod, sandbox],                        &[("Claim-1", 3, false)]),
        ("adopted child",      &[sandbox, Pod("Pod-1", "Pool-1"), pod],             &[("Claim-1", 2, false)]),
        ("released owner",     &[sandbox, pod, pooled],                             &[("Claim-1", 1, false), ("Claim-1", 2, true)]),
        ("late child",         &[sandbox, OwnerDeleted("Sandbox-1"), pod],          &[("Claim-1", 2, false)]),
        ("outlives its owner", &[sandbox, pod, OwnerDeleted("Sandbox-1"), Expiry, PodDeleted("Pod-1")], &[("Claim-1", 1, false), ("Claim-1", 4, true)]),
    ];
    for (name, events, expected) in cases {
        let (_, delivered) = apply(events);
        let delivered = delivered.iter().map(|observation| {
            let event = &observation.event;
            (&*observation.owner_uid, event.received_ns, event.deleted)
        });
        assert_eq!(Vec::from_iter(delivered), expected, "{name}");
    }
}

#[test]
fn discovers_only_the_kinds_between_a_child_and_its_root() {
    let (ownership, _) = apply(&[
        Pod("Pod-1", "Claim-1"),
        Pod("Pod-2", "Sandbox-2"),
        Pod("Pod-3", "Sandbox-3"),
        Owner("Sandbox-2", "Claim-2"),
        Owner("Sandbox-3", "Pool-1"),
    ]);
    let kinds = Vec::from_iter(ownership.owner_kinds.iter().map(|kind| &*kind.kind));
    assert_eq!(kinds, ["Sandbox", "Pool"]);
    let (name, chain) = ownership.unattributed_child(POD_SOURCE).unwrap();
    let chain = Vec::from_iter(chain.into_iter().map(OwnerReference::describe));
    assert_eq!(name, "pod-3");
    assert_eq!(chain, ["Sandbox sandbox-3", "Pool pool-1"]);
}

#[test]
fn forgets_deleted_objects() {
    let (ownership, _) = apply(&[
        Owner("Sandbox-1", "Claim-1"),
        Pod("Pod-1", "Sandbox-1"),
        OwnerDeleted("Sandbox-1"),
        PodDeleted("Pod-1"),
        Expiry,
    ]);
    assert!(ownership.nodes.is_empty() && ownership.dependents.is_empty());
}
