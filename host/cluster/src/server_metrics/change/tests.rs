use super::*;
use crate::server_metrics::{Origin, ScrapeError, sample::tests::sample};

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
fn instances_are_known_by_their_process() {
    let before = scrape(vec![
        instance("a", 10.0, 100, 1000.0),
        instance("b", 20.0, 200, 1000.0),
    ]);
    // A load balancer has swapped the instances behind the two addresses.
    let after = scrape(vec![
        instance("a", 20.0, 250, 1010.0),
        instance("b", 10.0, 101, 1010.0),
    ]);
    let changes = Changes::between(&before, &after);
    assert!(changes.is_whole());
    assert_eq!(changes.counters().answered(), 51.0);
    let counts: Vec<_> = changes
        .instances
        .iter()
        .map(|change| (change.instance.as_str(), change.counters.answered()))
        .collect();
    assert_eq!(counts, [("a", 50.0), ("b", 1.0)]);
    assert_eq!(changes.instances[1].resident_max, Some(101.0));
}

#[test]
fn a_restart_is_not_another_instance() {
    let before = scrape(vec![instance("a", 10.0, 100, 1000.0)]);
    let restarted = scrape(vec![instance("a", 1003.5, 5, 1010.0)]);
    let changes = Changes::between(&before, &restarted);
    assert!(changes.instances[0].restarted && !changes.is_whole());
    assert_eq!(changes.counters().answered(), 5.0);

    // The process started long before the first scrape, so that scrape must have reached a different instance.
    let other = scrape(vec![instance("a", 12.0, 5000, 1010.0)]);
    let changes = Changes::between(&before, &other);
    assert_eq!(
        (&changes.came[..], &changes.went[..]),
        (&["a".to_owned()][..], &["a".to_owned()][..])
    );
    assert!(changes.instances.is_empty() && !changes.is_whole());
}

#[test]
fn who_comes_and_goes_is_named() {
    let before = scrape(vec![
        instance("a", 10.0, 1, 0.0),
        instance("b", 20.0, 2, 0.0),
    ]);
    let after = scrape(vec![
        instance("b", 20.0, 3, 5.0),
        instance("c", 30.0, 9, 5.0),
    ]);
    let changes = Changes::between(&before, &after);
    assert_eq!(
        (&changes.came[..], &changes.went[..]),
        (&["c".to_owned()][..], &["a".to_owned()][..])
    );
    assert_eq!(changes.counters().answered(), 1.0);
}

#[test]
fn an_instance_that_misses_a_look_is_not_gone() {
    let a = |requests| instance("a", 10.0, requests, 1000.0);
    let b = |requests| instance("b", 20.0, requests, 1000.0);
    let before = scrape(vec![a(100), b(200)]);
    let mut last = before.clone();
    let mut all = Changes::default();
    let b_fails = Scrape {
        samples: vec![a(110)],
        failures: vec![ScrapeFailure {
            instance: "b".to_owned(),
            origin: Origin::Url,
            error: ScrapeError::Deadline(Duration::from_secs(10)),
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
    for look in [b_fails, a_fails_too, scrape(vec![a(120), b(207)])] {
        all.add(&Changes::up_to(&mut last, look));
    }
    let after = scrape(vec![a(121), b(208)]);
    all.add(&Changes::between(&last, &after));
    assert!(all.is_whole(), "{all:?}");
    let counts: Vec<_> = all
        .instances
        .iter()
        .map(|change| (change.instance.as_str(), change.counters.answered()))
        .collect();
    assert_eq!(counts, [("a", 21.0), ("b", 8.0)]);

    // An instance that is no longer scraped has disappeared.
    let mut last = before;
    let changes = Changes::up_to(&mut last, scrape(vec![a(101)]));
    assert_eq!((changes.went.len(), last.samples.len()), (1, 1));
}

#[test]
fn intervals_add_up_through_a_restart() {
    let looks = [
        instance("a", 10.0, 100, 1000.0),
        instance("a", 10.0, 150, 1001.0),
        instance("a", 1001.5, 20, 1002.0),
        instance("a", 1001.5, 30, 1003.0),
    ];
    let mut all = Changes::default();
    for pair in looks.windows(2) {
        let one = |at: usize| scrape(vec![pair[at].clone()]);
        all.add(&Changes::between(&one(0), &one(1)));
    }
    assert_eq!(all.counters().answered(), 80.0);
    assert!(all.instances[0].restarted);
    assert_eq!(all.instances[0].resident_before, Some(100.0));
    assert_eq!(all.instances[0].resident_max, Some(150.0));
    assert_eq!(all.instances[0].resident_after, Some(30.0));
}
