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

/// Responds to all requests of the start-up with the resource version 7. Returns the requests that remain pending: the
/// watches, and the first lease renewal.
fn start(opened: &Opened<Kubelets>) -> Vec<(f64, Request)> {
    let mut pending = Vec::new();
    loop {
        let (held, completed): (Vec<_>, Vec<_>) =
            drain_requests(opened)
                .into_iter()
                .partition(|(_, request)| {
                    request.series.starts_with("WATCH") || request.method == "PUT"
                });
        pending.extend(held);
        if completed.is_empty() {
            return pending;
        }
        let responses: Vec<_> = completed
            .iter()
            .map(|(_, request)| created_response(request, "7"))
            .collect();
        opened.observe(&responses).unwrap();
    }
}

fn next_request(opened: &Opened<Kubelets>, response: testing::Answer) -> Request {
    opened.observe(&[response]).unwrap();
    let mut requests = drain_requests(opened);
    assert_eq!(requests.len(), 1, "{requests:?}");
    requests.remove(0).1
}

#[test]
fn renews_lease_every_ten_seconds_with_resource_version() {
    let opened = open(json!({"nodes": 1, "startSeconds": 4}));
    let (time_s, renew) = start(&opened).pop().unwrap();
    assert!((14.0..14.5).contains(&time_s), "{time_s}");
    assert_eq!(renew.deadline, Some(HEARTBEAT_TIMEOUT));
    // `ObjectMeta.resourceVersion` and `OwnerReference.uid`.
    assert!(
        renew.body.contains("\x32\x017") && renew.body.contains("\x22\x01u"),
        "{renew:?}"
    );

    // Another client has updated the lease: a patch needs no resource version, and its response contains the new one.
    let patch = next_request(&opened, renew.answered(409));
    assert_eq!(patch.method, "PATCH");
    let body: Value = serde_json::from_str(&patch.body).unwrap();
    let renewed = body["spec"]["renewTime"].as_str().unwrap();
    assert!(
        ("2026-01-01T00:00:13.9".."2026-01-01T00:00:14.5").contains(&renewed),
        "{renewed}"
    );
    assert_eq!(renewed.len(), "2026-01-01T00:00:14.000000Z".len());
    let renew = next_request(&opened, created_response(&patch, "12"));
    assert!(renew.body.contains("\x32\x0212"), "{renew:?}");
}

#[test]
fn resumes_closed_watches_and_relists_after_errors() {
    let opened = open(json!({"nodes": 1}));
    let (_, watch) = start(&opened).remove(0);
    let assert_watches_from = |request: &Request, version: &str| {
        let is_watch = request.path.ends_with("&watch=true");
        assert!(
            is_watch
                && request
                    .path
                    .contains(&format!("&resourceVersion={version}&")),
            "{}",
            request.path
        );
    };
    assert_watches_from(&watch, "7");
    let watch = next_request(&opened, watch.answered(200));
    assert_watches_from(&watch, "7");
    let watch = next_request(&opened, created_response(&watch, "9"));
    assert_watches_from(&watch, "9");
    let watch = next_request(&opened, watch.failed("connection"));
    let watch = next_request(&opened, watch.answered(429));
    assert_watches_from(&watch, "9");

    let list = next_request(&opened, watch.answered(410));
    assert!(
        list.path.ends_with("None&resourceVersion=9"),
        "{}",
        list.path
    );
    let list = next_request(&opened, list.answered(504));
    assert!(
        list.path.ends_with("&limit=500&resourceVersion=0"),
        "{}",
        list.path
    );
    assert_watches_from(&next_request(&opened, created_response(&list, "20")), "20");
}

#[test]
fn watches_start_before_the_lease_requests_of_the_next_seconds() {
    let opened = open(json!({"nodes": 30, "startSeconds": 1, "objects": 2}));
    let mut watches = start(&opened);
    watches.retain(|(_, request)| request.method == "GET");
    assert_eq!(watches.len(), 30 * 5);
    let (last_s, _) = watches.last().unwrap();
    assert!(*last_s < 2.0, "{last_s}");
}

#[test]
fn impersonates_each_node_and_rejects_too_many_nodes() {
    let opened = open(json!({"nodes": 2, "impersonate": true}));
    let user = |number: usize| {
        let mut headers = opened.templates[number].headers.iter();
        &headers
            .find(|header| header.key == "impersonate-user")
            .unwrap()
            .value
    };
    assert_eq!(opened.templates.len(), 2 * TEMPLATES_PER_USER);
    assert!(user(0).starts_with("system:node:kubelet-"), "{}", user(0));
    assert_ne!(user(0), user(TEMPLATES_PER_USER));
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
        Action::List(Reflector::SERVICES),
        Action::Watch(Reflector(102)),
    ] {
        let step = Step {
            scheduled_ns: 2_600_000 * SECOND_NS,
            node: 99_999,
            action,
        };
        assert_eq!(Step::from_tag(step.tag()), step);
        assert!(step.tag() < 1 << 53);
    }
}
