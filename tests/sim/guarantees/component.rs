//! An observed component whose memory spikes for one scrape, or whose endpoint fails for three seconds.

use std::{
    sync::{Arc, Mutex},
    time::SystemTime,
};

use kperf_tests::metrics_endpoint::MetricsEndpoint;

pub(super) const NORMAL_BYTES: f64 = 1e8;
pub(super) const SPIKE_BYTES: f64 = 1e9;
/// Only a spike exceeds this limit.
pub(super) const THRESHOLD: &str = r#"component_memory{component="planted"}max<512MiB"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Behaviour {
    Steady,
    Spike,
    Outage,
}

#[derive(Default)]
struct State {
    is_loaded: bool,
    /// The times of the scrapes under load. The first of them starts the behaviour.
    scrapes: Vec<SystemTime>,
}

pub(super) struct Component {
    endpoint: MetricsEndpoint,
    state: Arc<Mutex<State>>,
}

impl Component {
    pub(super) fn start(behaviour: Behaviour) -> Self {
        let state = Arc::new(Mutex::new(State::default()));
        let shared = Arc::clone(&state);
        let endpoint = MetricsEndpoint::start(move |_| {
            let mut state = shared.lock().unwrap();
            if state.is_loaded {
                state.scrapes.push(SystemTime::now());
            }
            let bytes = match (behaviour, state.scrapes.len()) {
                (Behaviour::Outage, 1..=15) => {
                    return "<html>upstream unavailable</html>\n".to_owned();
                }
                (Behaviour::Spike, 1) => SPIKE_BYTES,
                _ => NORMAL_BYTES,
            };
            format!("process_cpu_seconds_total 1\nprocess_resident_memory_bytes {bytes}\n")
        });
        Self { endpoint, state }
    }

    pub(super) fn flag(&self) -> String {
        let entry =
            serde_json::json!({"name": "planted", "url": self.endpoint.url(), "interval": "200ms"});
        format!("--observe={entry}")
    }

    pub(super) fn start_load(&self) {
        self.state.lock().unwrap().is_loaded = true;
    }

    /// The time by which the run has received the behaviour, because it has scraped again.
    pub(super) fn received_at(&self) -> Option<SystemTime> {
        self.state.lock().unwrap().scrapes.get(1).copied()
    }
}
