use kperf_sdk::testing::{self, Opened, Request};

use super::*;

const CREATED: &str = "2026-01-01T00:00:00Z";

fn open(config: Value) -> Opened<Kubelets> {
    testing::open(config).unwrap()
}

/// Drains the pending requests, each with its send time in seconds.
fn drain_requests(opened: &Opened<Kubelets>) -> Vec<(f64, Request)> {
    let mut drained = Vec::new();
    loop {
        let (requests, is_finished) = opened.next(16).unwrap();
        assert!(!is_finished);
        let times = opened.schedule(requests.len() as u32).unwrap();
        assert_eq!(times.len(), requests.len());
        if requests.is_empty() {
            return drained;
        }
        let times = times.into_iter().map(|ns| ns as f64 / 1e9);
        drained.extend(times.zip(requests));
    }
}

fn created_response(request: &Request, version: &str) -> testing::Answer {
    let metadata = json!({"resourceVersion": version, "uid": "u", "creationTimestamp": CREATED});
    request.answered(201).body(json!({"metadata": metadata}))
}

#[test]
fn renews_lease_every_ten_seconds_with_resource_version() {
    let opened = open(json!({"nodes": 1, "startSeconds": 4}));
    let first = drain_requests(&opened);
    let series: Vec<&str> = first.iter().map(|(_, request)| &*request.series).collect();
    let watch = "WATCH /:of-a-kubelet";
    assert_eq!(series, ["POST /:node-or-lease", watch, watch, watch]);
    let times: Vec<f64> = first.iter().map(|entry| entry.0).collect();
    assert_eq!(times, [0.0, 1.0, 2.0, 3.0]);
    opened
        .observe(&[created_response(&first[0].1, "7")])
        .unwrap();

    let create = drain_requests(&opened);
    let [(time_s, create)] = &create[..] else {
        panic!("{create:?}");
    };
    assert_eq!((*time_s, &*create.path), (4.0, request_bodies::LEASES));
    opened.observe(&[created_response(create, "8")]).unwrap();

    let renew = drain_requests(&opened);
    let [(time_s, renew)] = &renew[..] else {
        panic!("{renew:?}");
    };
    assert!((14.0..14.5).contains(time_s), "{time_s}");
    assert_eq!(renew.method, "PUT");
    let lease: Value = serde_json::from_str(&renew.body).unwrap();
    assert_eq!(lease["metadata"]["resourceVersion"], "8");
    assert_eq!(lease["metadata"]["ownerReferences"][0]["uid"], "u");
    let renewed = lease["spec"]["renewTime"].as_str().unwrap();
    assert!(renewed.starts_with("2026-01-01T00:00:14."), "{renewed}");
    assert_eq!(renewed.len(), "2026-01-01T00:00:14.000000Z".len());

    // Another client has updated the lease: a patch needs no resource version, and its response contains the new one.
    opened.observe(&[renew.answered(409)]).unwrap();
    let patch = drain_requests(&opened);
    assert_eq!(patch[0].1.method, "PATCH");
    opened
        .observe(&[created_response(&patch[0].1, "12")])
        .unwrap();
    assert!(
        drain_requests(&opened)[0]
            .1
            .body
            .contains(r#""resourceVersion":"12""#)
    );
}

#[test]
fn watches_of_one_node_share_a_connection() {
    let opened = open(json!({"nodes": 5, "objects": 2}));
    let first = drain_requests(&opened);
    assert_eq!(first.len(), 5 * (1 + 3 + 2));
    let node = |request: &Request| {
        let (_, rest) = request.path.split_once("kubelet-")?;
        let (_, number) = rest.split_once('-')?;
        number.chars().next()?.to_digit(10)
    };
    for (client, (_, request)) in first.iter().enumerate().skip(5) {
        if let Some(node) = node(request) {
            assert_eq!(node as usize, client % 5, "{}", request.path);
        }
    }
    assert!(first.is_sorted_by(|left, right| left.0 <= right.0));
}

#[test]
fn impersonates_each_node_and_rejects_too_many_nodes() {
    let opened = open(json!({"nodes": 2, "impersonate": true}));
    let user = |number: usize| &opened.templates[number].headers[2].value;
    assert!(user(0).starts_with("system:node:kubelet-"), "{}", user(0));
    assert_ne!(user(0), user(4));
    let many = json!({"nodes": 2501, "impersonate": true});
    assert_eq!(
        testing::open::<Kubelets>(many).err().unwrap().code,
        "invalid-config"
    );
}

#[test]
fn kubelet_action_round_trips_through_request_tag() {
    for action in [
        Action::Register,
        Action::CreateLease,
        Action::RenewLease,
        Action::PatchLease,
        Action::Status,
        Action::Watch(102),
    ] {
        let step = Step {
            scheduled_ns: 3_000_000 * SECOND_NS,
            node: 99_999,
            action,
        };
        assert_eq!(Step::from_tag(step.tag()), step);
        assert!(step.tag() < 1 << 53);
    }
}
