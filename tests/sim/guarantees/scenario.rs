//! The choices of a seed, and the input files of its run. Every kind of run creates a Secret, and then Gadgets.

use std::time::Duration;

use kperf_splitmix::SplitMix64;
use kperf_tests::{
    Kperf,
    gadget_operator::{API, credentials, gadget},
    plugin_build::scripted,
};
use serde_json::{Value, json};

use super::component::{self, Behaviour};

/// The latency that the thresholds allow if the server has a fault.
pub(super) const MAX_LATENCY: Duration = Duration::from_secs(2);
/// The number of Gadgets that a complete run creates; a search and an incident create more.
pub(super) const GADGETS: usize = 16;
/// The rates of a search in which every step passes.
pub(super) const SEARCH_RATES: [usize; 2] = [8, 16];
const MAX_SEARCH_MEDIAN: Duration = Duration::from_millis(500);
/// Replaces the latency thresholds and timeouts if the server is healthy, so that a busy machine cannot exceed them.
const GENEROUS_LIMIT: Duration = Duration::from_secs(60);
pub(super) const QUERY_TOKEN: &str = "made-up-query-token";
const SMALL_DELAY: Fault = Fault::Injected("latency=10ms,jitter=20ms");
const TWO_REJECTIONS: Fault = Fault::Injected("respond=403:create:gadgets:2");

pub(super) const RUN_KINDS: [Kind; 7] = [
    Kind::Incident,
    Kind::Search,
    Kind::Load,
    Kind::Workflow,
    Kind::RunnerGroup,
    Kind::Operator,
    Kind::ThirdPartyBenchmark,
];
pub(super) const EXPERIMENT_KINDS: [Kind; 6] = [
    Kind::Load,
    Kind::Workflow,
    Kind::Operator,
    Kind::ThirdPartyBenchmark,
    Kind::Search,
    Kind::Incident,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Incident,
    Search,
    Load,
    Workflow,
    RunnerGroup,
    Operator,
    ThirdPartyBenchmark,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    None,
    /// Faults of the simulator, from the first request on.
    Injected(&'static str),
    /// The server stalls for longer than [`MAX_LATENCY`].
    Stall(Trigger),
    /// Some Gadgets never become ready.
    StuckGadgets,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trigger {
    FirstWrite,
    /// The server has received this number of requests to create a Gadget.
    Gadget(usize),
    FirstDeletion,
    /// This time has passed since the first write.
    Elapsed(Duration),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Complete,
    Signal(&'static str, Trigger),
    /// SIGKILL, followed by `cleanup --run`, or in an experiment by `--resume`.
    Kill(Trigger),
}

#[derive(Debug)]
pub(super) struct Scenario {
    pub(super) seed: u64,
    pub(super) kind: Kind,
    pub(super) fault: Fault,
    pub(super) ending: Ending,
    /// Whether the Gadgets are created next to the existing objects.
    shares_namespace: bool,
    pub(super) copies_labels: bool,
    pub(super) component: Behaviour,
    pub(super) is_experiment: bool,
}

fn choose<T: Copy>(random: &mut SplitMix64, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize]
}

fn choose_trigger(random: &mut SplitMix64) -> Trigger {
    let any = Trigger::Gadget(1 + random.below(GADGETS as u64) as usize);
    choose(
        random,
        &[
            Trigger::FirstWrite,
            any,
            any,
            Trigger::Gadget(GADGETS),
            Trigger::FirstDeletion,
        ],
    )
}

impl Scenario {
    pub(super) fn from_seed(seed: u64) -> Self {
        Self::choose(seed, &RUN_KINDS, &mut SplitMix64::new(seed))
    }

    pub(super) fn experiment_from_seed(seed: u64) -> Self {
        let random = &mut SplitMix64::new(seed);
        let scenario = Self::choose(seed, &EXPERIMENT_KINDS, random);
        // The signal may arrive in any run or command.
        let experiment_ms = match scenario.kind {
            Kind::Incident => 50_000,
            Kind::Search => 12_000,
            _ => 6000,
        };
        let elapsed = Trigger::Elapsed(Duration::from_millis(random.below(experiment_ms)));
        let triggers = [elapsed, elapsed, choose_trigger(random)];
        let trigger = choose(random, &triggers);
        let endings = [
            Ending::Complete,
            Ending::Signal("INT", trigger),
            Ending::Signal("TERM", trigger),
            Ending::Kill(trigger),
            Ending::Kill(trigger),
        ];
        Self {
            ending: choose(random, &endings),
            component: Behaviour::Steady,
            is_experiment: true,
            ..scenario
        }
    }

    fn choose(seed: u64, kinds: &[Kind], random: &mut SplitMix64) -> Self {
        let faults = [
            Fault::None,
            SMALL_DELAY,
            Fault::Injected("429=0.1:0s"),
            Fault::Injected("5xx=0.05"),
            TWO_REJECTIONS,
            Fault::Stall(choose_trigger(random)),
            Fault::StuckGadgets,
        ];
        let trigger = choose_trigger(random);
        let endings = [
            Ending::Complete,
            Ending::Complete,
            Ending::Signal("INT", trigger),
            Ending::Signal("TERM", trigger),
            Ending::Kill(trigger),
        ];
        let kind = kinds[seed as usize % kinds.len()];
        Self {
            seed,
            kind,
            fault: choose(random, &faults),
            ending: choose(random, &endings),
            // The loads of a third-party benchmark may create objects only in the run's namespaces.
            shares_namespace: choose(random, &[true, false]) && kind != Kind::ThirdPartyBenchmark,
            copies_labels: choose(random, &[true, true, false]),
            component: choose(
                random,
                &[Behaviour::Steady, Behaviour::Spike, Behaviour::Outage],
            ),
            is_experiment: false,
        }
    }

    fn has_healthy_server(&self) -> bool {
        match self.fault {
            Fault::StuckGadgets => !matches!(self.kind, Kind::Workflow | Kind::Operator),
            fault => [Fault::None, SMALL_DELAY].contains(&fault),
        }
    }

    /// Whether the run must pass unless a signal ends it.
    pub(super) fn is_healthy(&self) -> bool {
        self.has_healthy_server() && self.component == Behaviour::Steady
    }

    /// Whether the fault fails a threshold of a complete run, or of a step of a search. Other faults depend on chance.
    pub(super) fn has_harmful_fault(&self) -> bool {
        match (self.kind, self.fault) {
            // The stall starts after the warm-up, and covers most of the first step.
            (Kind::Search, fault) => matches!(fault, Fault::Stall(Trigger::Gadget(9..=16))),
            (_, Fault::Stall(Trigger::Gadget(count))) => count <= GADGETS / 2,
            (Kind::Workflow | Kind::Operator, Fault::StuckGadgets) => true,
            (_, fault) => fault == TWO_REJECTIONS,
        }
    }

    /// The metrics of components exclude the first warm-up of a search, which takes one second.
    pub(super) fn first_measured_request(&self) -> Trigger {
        match self.kind {
            Kind::Search => Trigger::Gadget(SEARCH_RATES[0] + 1),
            _ => Trigger::Gadget(1),
        }
    }

    /// A failed threshold on the component would hide a false pass after another fault. In a search, it fails one step.
    pub(super) fn limits_component(&self) -> bool {
        self.has_healthy_server() && self.kind != Kind::Search
    }

    /// The latency that the thresholds allow: the median in a search, and otherwise the maximum.
    pub(super) fn latency_limit(&self) -> Duration {
        match self.kind {
            // A higher limit would lengthen the steps.
            Kind::Search => MAX_SEARCH_MEDIAN,
            _ => self.limit(MAX_LATENCY),
        }
    }

    fn limit(&self, with_fault: Duration) -> Duration {
        if self.has_healthy_server() {
            GENEROUS_LIMIT
        } else {
            with_fault
        }
    }

    /// Writes the input file, and returns the command line without a target and outputs.
    pub(super) fn prepare(&self, kperf: &Kperf) -> String {
        let limit = format!("< {}ms", self.latency_limit().as_millis());
        let max = format!("max {limit}");
        let timeout = |seconds| format!("{}s", self.limit(Duration::from_secs(seconds)).as_secs());
        let thresholds = json!([format!("response {max}"), "errors ratio < 0.01%"]);
        let grants = ["create:gadgets.example.com", "create:secrets@default"];
        let setup = json!([{"manifest": credentials(self.namespace())}]);
        let creates = json!([{"name": "create", "request": self.create_request()}]);
        let profile = |spec: Value| json!({"version": 1, "setup": setup, "thresholds": thresholds, "specs": [spec]});
        let spec = json!({"rate": 8, "total": GADGETS, "requests": creates});
        let mut command = "run input.yaml --cleanup-timeout 40s".to_owned();
        let input = match self.kind {
            Kind::Load => profile(spec),
            Kind::Workflow => {
                command.extend([" --drain ", &timeout(5)]);
                let mut profile = profile(
                    json!({"rate": GADGETS / 2, "duration": 2, "requests": [self.workflow()]}),
                );
                profile["thresholds"][0] = format!("workflow {max}").into();
                profile
            }
            Kind::RunnerGroup => {
                command = "rg run --local 2 --runnergroup input.yaml".to_owned();
                let mut profile =
                    profile(json!({"rate": 4, "total": GADGETS / 2, "requests": creates}));
                profile["cleanup"] = self.shares_namespace.into();
                json!({"count": 2, "loadProfile": profile})
            }
            Kind::Search => {
                let ([from, to], timeout) = (SEARCH_RATES, timeout(20));
                command = format!(
                    "search input.yaml --from {from} --to {to} --step 1s --precision 50 --timeout {timeout}"
                );
                let mut profile = profile(json!({"requests": creates}));
                profile["thresholds"] = json!([format!("response p50 {limit}")]);
                profile
            }
            Kind::Incident => json!({
                "incident": "lists", "periods": {"before": 8, "during": 8, "after": 8}, "setup": setup, "thresholds": thresholds,
                "grants": grants,
                "loads": [{"name": "writes", "rate": 2, "requests": creates}],
                "disruptions": [{"name": "lists", "rate": 2, "requests": [{"request": {"path": "/api/v1/nodes"}}]}],
            }),
            Kind::Operator => json!({
                "operator": "gadgets", "count": GADGETS, "rate": 8, "timeout": timeout(8), "setup": setup,
                "manifest": self.gadget("g-$index", "$index"), "ready": {"field": "/status/phase", "equals": "Ready"},
                "thresholds": [format!("create_to_ready {max}")],
            }),
            Kind::ThirdPartyBenchmark => {
                command = format!(
                    "run --plugin {} --config input.yaml --cleanup-timeout 40s",
                    scripted("benchmark").display()
                );
                json!({"thresholds": thresholds, "grants": grants, "steps": [
                    {"op": "namespace", "name": self.namespace()},
                    {"op": "create", "object": credentials(self.namespace())},
                    {"op": "load", "name": "load", "profile": {"version": 1, "specs": [spec]}},
                ]})
            }
        };
        kperf.write("input.yaml", &input.to_string());
        // The `--namespace` of a runner group is that of its pods.
        if self.shares_namespace && self.kind != Kind::RunnerGroup {
            command.push_str(" --namespace default");
        }
        if self.limits_component() {
            command.extend([" --threshold ", component::THRESHOLD]);
        }
        command
    }

    fn namespace(&self) -> &'static str {
        match self.kind {
            _ if self.shares_namespace => "default",
            Kind::ThirdPartyBenchmark => "scripted-$RUN",
            _ => "$namespace",
        }
    }

    /// `stuck` is a variable that is 0 for some Gadgets.
    fn gadget(&self, name: &str, stuck: &str) -> Value {
        let mut gadget = gadget(
            name,
            if self.fault == Fault::StuckGadgets {
                stuck
            } else {
                "no"
            },
        );
        gadget["metadata"]["namespace"] = self.namespace().into();
        gadget
    }

    fn create_request(&self) -> Value {
        json!({"verb": "create", "manifest": self.gadget("g-$unique", "$random(4)"), "query": {"token": QUERY_TOKEN}})
    }

    /// The last step shows in the audit log that an iteration has finished.
    fn workflow(&self) -> Value {
        let mut create = self.create_request();
        create["name"] = "create".into();
        // A preview simulates every retry, so a longer delay is cheaper than more retries.
        let delay = if self.has_healthy_server() {
            "1s"
        } else {
            "300ms"
        };
        json!({"name": "provision", "steps": [
            create,
            {
                "name": "wait", "path": format!("{API}/namespaces/$namespace/gadgets/g-$unique"),
                "capture": {"phase": "/status/phase"}, "check": {"phase": {"equals": "Ready"}},
                "retry": {"on": "check", "delay": delay, "max": 40},
            },
            {"think": "300ms"},
            {"name": "finish", "path": "/api/v1/nodes/node-0"},
        ]})
    }
}
