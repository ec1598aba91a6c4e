use super::*;
use crate::server_metrics::{Origin, ScrapeError, snapshot::tests::sample};

/// Builds a sample from the process start time and the number of completed requests.
fn instance(address: &str, start: f64, requests: u32, now: f64) -> InstanceSample {
    let mut sample = sample(
        address,
        &format!(
            "process_start_time_seconds {start}\nprocess_resident_memory_bytes {requests}\n\
             apiserver_request_total{{verb=\"GET\",resource=\"pods\",code=\"200\"}} {requests}\n"
        ),
    );
    sample.server_time = Some(now);
    sample
}

fn scrape(samples: Vec<InstanceSample>) -> Scrape {
    Scrape {
        samples,
        failures: Vec::new(),
    }
}

#[test]
fn matches_api_server_instances_by_process_start_time() {
    let before = scrape(vec![
        instance("a", 10.0, 100, 1000.0),
        instance("b", 20.0, 200, 1000.0),
    ]);
    // A load balancer has swapped the instances behind the two addresses.
    let after = scrape(vec![
        instance("a", 20.0, 250, 1010.0),
        instance("b", 10.0, 101, 1010.0),
    ]);
    let delta = ScrapeDelta::between(&before, &after);
    assert!(delta.is_complete());
    assert_eq!(delta.counters().completed_requests(), 51.0);
    let counts: Vec<_> = delta
        .instances
        .iter()
        .map(|instance| {
            (
                instance.instance.as_str(),
                instance.counters.completed_requests(),
            )
        })
        .collect();
    assert_eq!(counts, [("a", 50.0), ("b", 1.0)]);
    assert_eq!(delta.instances[1].resident_max, Some(101.0));
}

#[test]
fn distinguishes_restart_from_different_api_server_instance() {
    let before = scrape(vec![instance("a", 10.0, 100, 1000.0)]);
    let restarted = scrape(vec![instance("a", 1003.5, 5, 1010.0)]);
    let delta = ScrapeDelta::between(&before, &restarted);
    assert!(delta.instances[0].restarted && !delta.is_complete());
    assert_eq!(delta.counters().completed_requests(), 5.0);

    // The process started long before the first scrape, so that scrape must have reached a different instance.
    let other = scrape(vec![instance("a", 12.0, 5000, 1010.0)]);
    let delta = ScrapeDelta::between(&before, &other);
    assert_eq!(
        (&delta.appeared[..], &delta.disappeared[..]),
        (&["a".to_owned()][..], &["a".to_owned()][..])
    );
    assert!(delta.instances.is_empty() && !delta.is_complete());
}

#[test]
fn reports_api_server_instances_that_appear_or_disappear() {
    let before = scrape(vec![
        instance("a", 10.0, 1, 0.0),
        instance("b", 20.0, 2, 0.0),
    ]);
    let after = scrape(vec![
        instance("b", 20.0, 3, 5.0),
        instance("c", 30.0, 9, 5.0),
    ]);
    let delta = ScrapeDelta::between(&before, &after);
    assert_eq!(
        (&delta.appeared[..], &delta.disappeared[..]),
        (&["c".to_owned()][..], &["a".to_owned()][..])
    );
    assert_eq!(delta.counters().completed_requests(), 1.0);
}

#[test]
fn failed_scrape_keeps_instance_counters() {
    let a = |requests| instance("a", 10.0, requests, 1000.0);
    let b = |requests| instance("b", 20.0, requests, 1000.0);
    let before = scrape(vec![a(100), b(200)]);
    let mut last = before.clone();
    let mut total = ScrapeDelta::default();
    let b_fails = Scrape {
        samples: vec![a(110)],
        failures: vec![ScrapeFailure {
            instance: "b".to_owned(),
            origin: Origin::Url,
            error: ScrapeError::Timeout(Duration::from_secs(10)),
        }],
    };
    let a_fails_too = Scrape {
        samples: Vec::new(),
        failures: ["a", "b"]
            .map(|instance| ScrapeFailure {
                instance: instance.to_owned(),
                ..b_fails.failures[0].clone()
            })
            .to_vec(),
    };
    for next_scrape in [b_fails, a_fails_too, scrape(vec![a(120), b(207)])] {
        total.add(&ScrapeDelta::advance(&mut last, next_scrape));
    }
    let after = scrape(vec![a(121), b(208)]);
    total.add(&ScrapeDelta::between(&last, &after));
    assert!(total.is_complete(), "{total:?}");
    let counts: Vec<_> = total
        .instances
        .iter()
        .map(|instance| {
            (
                instance.instance.as_str(),
                instance.counters.completed_requests(),
            )
        })
        .collect();
    assert_eq!(counts, [("a", 21.0), ("b", 8.0)]);

    // An instance that is no longer scraped has disappeared.
    let mut last = before;
    let delta = ScrapeDelta::advance(&mut last, scrape(vec![a(101)]));
    assert_eq!((delta.disappeared.len(), last.samples.len()), (1, 1));
}

#[test]
fn accumulates_deltas_across_a_restart() {
    let samples = [
        instance("a", 10.0, 100, 1000.0),
        instance("a", 10.0, 150, 1001.0),
        instance("a", 1001.5, 20, 1002.0),
        instance("a", 1001.5, 30, 1003.0),
    ];
    let mut total = ScrapeDelta::default();
    for pair in samples.windows(2) {
        let scrape_at = |index: usize| scrape(vec![pair[index].clone()]);
        total.add(&ScrapeDelta::between(&scrape_at(0), &scrape_at(1)));
    }
    assert_eq!(total.counters().completed_requests(), 80.0);
    assert!(total.instances[0].restarted);
    assert_eq!(total.instances[0].resident_before, Some(100.0));
    assert_eq!(total.instances[0].resident_max, Some(150.0));
    assert_eq!(total.instances[0].resident_after, Some(30.0));
}
