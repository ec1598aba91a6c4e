use serde_json::json;

use super::*;

fn jitter(seed: u64, name: &str) -> Duration {
    let delays = Lifecycle {
        jitter: Duration::from_millis(100),
        seed,
        ..Lifecycle::default()
    };
    let config = ControllerConfig {
        delays,
        controllers: true,
        kubevirt: false,
    };
    let store = Arc::new(Store::new(1, crate::Version::default()));
    let pods = store.resource("", "v1", "pods").unwrap();
    let pod = json!({"metadata": {"namespace": "ns", "name": name}});
    Worker::new(store, config).jitter(&Object::new(&pods, 1, pod))
}

#[test]
fn jitter_is_uniform_and_deterministic_per_seed() {
    let sample = |seed: u64| -> Vec<Duration> {
        (0..100)
            .map(|i| jitter(seed, &format!("pod-{i}")))
            .collect()
    };
    let delays = sample(1);
    assert_eq!(delays, sample(1));
    assert_ne!(delays, sample(2));
    assert!(
        delays
            .iter()
            .all(|delay| *delay < Duration::from_millis(100))
    );
    // The delays are uniformly distributed, so their mean is near the middle.
    let mean = delays.iter().sum::<Duration>() / 100;
    assert!(mean.abs_diff(Duration::from_millis(50)) < Duration::from_millis(12));
}
