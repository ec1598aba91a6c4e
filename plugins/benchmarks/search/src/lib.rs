//! The `search` benchmark: finds the capacity of an API server, which is the highest throughput at which all thresholds
//! pass.
//!
//! ```text
//! rate_search (picks the next rate) → step (runs and evaluates a load at that rate) → causes (identifies the bottleneck)
//! ```
//!
//! Each step is an open-loop load over connections that were warmed up for a second. The rate doubles while all
//! thresholds pass. The search then bisects between the highest passing rate and the lowest failing rate until they are
//! close. These two rates are the result, once both have been confirmed by repeated steps.
//!
//! The input is a [`Config`]. The output is one load phase per step, named after its rate, and these metrics:
//!
//! | metric | unit | meaning |
//! | --- | --- | --- |
//! | `highest_rate` | requests-per-second or objects-per-second | the highest rate at which all thresholds passed |
//! | `lowest_rate_missed` | the same | the lowest rate above it at which a threshold failed |
//! | `highest_count`, `lowest_count_missed` | count | the same bounds for `grow`, which increases a count instead of the rate |
//! | `objects_without_times` | objects | new objects of a step whose latency to their condition is unknown; omitted if 0 |

mod pods;
mod rates;
mod requests;
mod sizes;

use kperf_sdk::benchmark::prelude::*;

use rates::{Came, Rates};

/// The configuration of a capacity search. Set either `profile` or `pod`.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Config {
    /// A load profile with exactly one spec. The search overrides its rate, total and duration, and treats its clients
    /// and connections as minimums.
    profile: Option<Value>,
    /// Fixed number of clients for all rates. If unset, the number scales with the rate.
    #[schemars(range(min = 1))]
    clients: Option<u64>,
    /// Fixed number of connections. If unset, the number scales with the clients.
    #[schemars(range(min = 1))]
    connections: Option<u64>,
    /// A Pod manifest. The search finds how many such pods can be created per second.
    pod: Option<Value>,
    /// What to increase instead of the rate. `profile` is then optional, and runs at its own rate.
    grow: Option<sizes::Grow>,
    /// Thresholds that must pass, in the syntax of --threshold.
    limits: Vec<String>,
    /// The first rate to try, in requests or pods per second. With `grow`, the first count.
    #[schemars(extend("exclusiveMinimum" = 0))]
    from: f64,
    /// The highest rate or count to try.
    #[schemars(extend("exclusiveMinimum" = 0))]
    to: f64,
    /// The maximum relative difference between the highest passing rate and the lowest failing rate in the result.
    #[schemars(range(min = 0.001, max = 1))]
    precision: f64,
    /// Minimum duration of a step, in seconds. A step runs longer if its percentiles need more samples.
    #[schemars(range(min = 1, max = 600))]
    step_seconds: u64,
    /// Time limit of the search, in seconds. A step that would end after the limit is not started. If unset, there is
    /// no limit.
    timeout_seconds: Option<u64>,
    /// Number of runners that share the load. The command line determines where they run.
    #[schemars(range(min = 1))]
    runners: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            profile: None,
            clients: None,
            connections: None,
            pod: None,
            grow: None,
            limits: Vec::new(),
            from: 100.0,
            to: 100_000.0,
            precision: 0.03,
            step_seconds: 5,
            timeout_seconds: None,
            runners: 1,
        }
    }
}

/// The result of one step.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    /// The reasons why the step failed. Empty if it passed.
    missed: Vec<String>,
    /// Whether a retry would give the same result.
    is_certain: bool,
    /// The metrics of the API servers and of the load generator.
    numbers: causes::Numbers,
}

/// The quantity that a search increases, with its names for messages and metrics.
#[derive(Clone, Copy)]
struct Subject {
    /// The unit that follows a value in messages, such as `req/s`.
    what: &'static str,
    /// The suffix that follows a value in the name of a step. If empty, `display_unit` is used.
    step: &'static str,
    /// The names of the metrics for the highest passing value and the lowest failing value. `unit` is their unit.
    metrics: [&'static str; 2],
    unit: &'static str,
    /// The explanation for a search that ends although all thresholds pass.
    end: &'static str,
}

const REQUESTS: Subject = Subject {
    what: "req/s",
    step: "/s",
    metrics: ["highest_rate", "lowest_rate_missed"],
    unit: "requests-per-second",
    end: END,
};
const PODS: Subject = Subject {
    what: "pods/s",
    unit: "objects-per-second",
    ..REQUESTS
};

/// Explanations for a search that ends although all thresholds pass.
const END: &str = "the upper bound of the search; raise --to";
const NO_ROOM: &str =
    "and the cluster has no capacity for a step with more pods; add nodes, or use shorter steps";

struct Search;

impl Benchmark for Search {
    type Config = Config;

    fn wanted_grants() -> Vec<String> {
        // Needed to determine the cluster's free pod capacity.
        let room = ["list:nodes", "list:pods"];
        let grow = ["create:nodes"];
        let all = room.into_iter().chain(grow);
        all.map(str::to_owned).collect()
    }

    fn run(context: RunContext, config: Config) -> Result<Verdict, Failure> {
        if let Some(grow) = &config.grow {
            return grown(&context, grow, &config);
        }
        match (&config.profile, &config.pod) {
            (Some(profile), None) => {
                let load = requests::Load::new(profile, &config)?;
                check(load.limits())?;
                load.validate(config.from)?;
                if context.dry_run {
                    findings::info("dry-run", &load.plan());
                    return Ok(Verdict::passed("nothing was sent"));
                }
                search(
                    &config,
                    REQUESTS,
                    |rate| load.seconds(rate) as f64,
                    |rate, name| load.step(rate, name),
                )
            }
            (None, Some(pod)) => {
                let mut pods = pods::Pods::new(&context, pod, &config)?;
                check(pods.limits())?;
                if context.dry_run {
                    findings::info("dry-run", &pods.plan());
                    declare_copies(&context, pod);
                    return Ok(Verdict::passed("nothing was created"));
                }
                let room = pods.prepare()?;
                let subject = if room < config.to {
                    Subject {
                        end: NO_ROOM,
                        ..PODS
                    }
                } else {
                    PODS
                };
                let config = Config {
                    to: config.to.min(room),
                    ..config.clone()
                };
                search(
                    &config,
                    subject,
                    |rate| pods.seconds(rate),
                    |rate, name| pods.step(rate, name),
                )
            }
            _ => Err(Failure::invalid_config(
                "profile",
                "set either `profile` (to search for request throughput) or `pod` (to search for pod creation throughput)",
            )),
        }
    }
}

kperf_sdk::export_benchmark!(Search);

/// Declares the objects of a search in a dry run. The host denies these calls, but checks the permissions for them.
fn declare_copies(context: &RunContext, manifest: &Value) {
    let namespace = context.name("search");
    cluster::create_namespace(&namespace, &[]).ok();
    let copy = json!({
        "apiVersion": manifest["apiVersion"],
        "kind": manifest["kind"],
        "metadata": {"generateName": "copy-", "namespace": namespace},
    });
    cluster::create(&copy.to_string()).ok();
}

/// Searches for the highest number of nodes, watchers or objects at which all thresholds pass.
fn grown(context: &RunContext, grow: &sizes::Grow, config: &Config) -> Result<Verdict, Failure> {
    let mut sizes = sizes::Sizes::new(context, grow, config)?;
    check(sizes.limits())?;
    sizes.validate()?;
    if context.dry_run {
        findings::info("dry-run", &sizes.plan());
        if let sizes::Grow::Objects { manifest, .. } = grow {
            declare_copies(context, manifest);
        }
        return Ok(Verdict::passed("nothing was created"));
    }
    sizes.prepare()?;
    let subject = Subject {
        what: sizes.what(),
        step: "",
        metrics: ["highest_count", "lowest_count_missed"],
        unit: "count",
        end: END,
    };
    search(
        config,
        subject,
        |_| sizes.seconds() as f64,
        |size, name| sizes.step(size, name),
    )
}

/// Validates the syntax of the thresholds before any load is sent.
fn check(limits: &[String]) -> Result<(), Failure> {
    run::judge("", limits, None).map(|_| ())
}

/// The reason why a search stopped before it reached the requested precision.
#[derive(Clone, Debug)]
enum Early {
    /// The time or the steps ran out. The bounds found so far may still be a valid result.
    Enough(&'static str),
    /// A step could not be run.
    Broken(String),
}

impl Early {
    fn why(&self) -> &str {
        match self {
            Self::Enough(why) => why,
            Self::Broken(why) => why,
        }
    }
}

const TIME_IS_UP: Early = Early::Enough("the time limit was reached");
const RESTLESS: Early = Early::Enough(
    "results are unstable: the same rate both passes and fails; stop other workloads on the server's machine",
);

/// Keeps the search within the user's time limit.
struct Clock {
    /// `None` means no time limit.
    end_ns: Option<u64>,
    /// How much longer the last step took than planned.
    besides_ns: u64,
}

impl Clock {
    fn new(seconds: Option<u64>) -> Self {
        Self {
            end_ns: seconds.map(|seconds| run::now_ns().saturating_add(seconds * 1_000_000_000)),
            besides_ns: 0,
        }
    }

    /// Returns true if a step of this duration is expected to end before the deadline.
    fn has_time(&self, planned_ns: u64) -> bool {
        let end_ns = run::now_ns() + planned_ns + self.besides_ns;
        self.end_ns.is_none_or(|most| end_ns <= most)
    }

    fn time<T>(&mut self, planned_ns: u64, step: impl FnOnce() -> T) -> T {
        let begin_ns = run::now_ns();
        let came_to = step();
        let took_ns = run::now_ns().saturating_sub(begin_ns);
        self.besides_ns = took_ns.saturating_sub(planned_ns);
        came_to
    }
}

/// Searches for the highest rate at which `run_step` passes. `step_seconds` returns the duration of a step at a given
/// rate.
fn search(
    config: &Config,
    subject: Subject,
    seconds: impl Fn(f64) -> f64,
    step: impl Fn(f64, &str) -> Result<Step, Failure>,
) -> Result<Verdict, Failure> {
    let what = subject.what;
    let mut rates = Rates::new(config.from, config.to, config.precision);
    if config.grow.is_some() {
        rates = rates.whole();
    }
    let mut steps: Vec<(f64, Step)> = Vec::new();
    let mut clock = Clock::new(config.timeout_seconds);
    let mut early = None;
    while let Some(rate) = rates.next() {
        let planned_ns = (seconds(rate) * 1e9) as u64;
        // Always run the first step, so that there is at least one result.
        if !steps.is_empty() && !clock.has_time(planned_ns) {
            early = Some(TIME_IS_UP);
            break;
        }
        let again = match steps
            .iter()
            .filter(|(tried, _)| tried.total_cmp(&rate).is_eq())
            .count()
        {
            0 => String::new(),
            1 => " again".to_owned(),
            times => format!(", try {}", times + 1),
        };
        let name = match subject.step {
            "" => format!("{rate} {what}{again}"),
            step => format!("{rate}{step}{again}"),
        };
        run::progress(&format!("{rate} {what}{again}"), 0, 0);
        let came_to = match clock.time(planned_ns, || step(rate, &name)) {
            Ok(came_to) => came_to,
            // If a lower rate passed, an error at this rate means that the server has reached its capacity. Otherwise
            // the search has no result.
            Err(failure) if rates.highest_held().is_some() => {
                let why = format!("at {rate} {what}: {}", failure.message);
                early = Some(Early::Broken(why));
                break;
            }
            Err(failure) => return Err(failure),
        };
        let came = match &came_to {
            held if held.missed.is_empty() => Came::Held,
            missed if missed.is_certain => Came::MissedForGood,
            _ => Came::Missed,
        };
        rates.note(rate, came);
        steps.push((rate, came_to));
        if came == Came::Held && rates.highest_held() == Some(rate) {
            run::conclude_from(&name);
        }
        // This description is shown as the result if the user interrupts the search.
        if let Some(rate) = rates.highest_held() {
            run::describe(&format!("search: passed at {rate} {what}"));
        }
    }
    if rates.is_restless() {
        early = Some(RESTLESS);
    }
    let tries = |rate: Option<f64>, held: bool| {
        let is_it = move |(tried, step): &&(f64, Step)| {
            Some(*tried) == rate && step.missed.is_empty() == held
        };
        steps.iter().filter(is_it)
    };
    // The last passing attempt is the most recent, so it is the most representative.
    let highest = tries(rates.highest_held(), true).next_back().cloned();
    let misses: Vec<_> = tries(rates.lowest_missed(), false).collect();
    let of_misses: Vec<_> = misses.iter().map(|(_, step)| &step.numbers).collect();
    let of_held = highest.as_ref().map(|(_, step)| step.numbers.clone());
    let telling = causes::most_telling(&of_misses, &of_held.unwrap_or_default());
    let lowest_missed = telling.and_then(|at| misses.get(at).copied().cloned());
    for (name, found) in subject.metrics.into_iter().zip([&highest, &lowest_missed]) {
        if let Some((rate, _)) = found {
            run::report_metric(name, *rate, subject.unit, &[]);
        }
    }
    let is_enough = match early {
        None => true,
        Some(Early::Enough(_)) => rates.is_close(),
        Some(Early::Broken(_)) => false,
    };
    Ok(verdict(subject, highest, lowest_missed, early, is_enough))
}

/// Builds the conclusion of the search. `is_conclusive` is true if the two bounds are close enough to be a result.
fn verdict(
    Subject { what, end, .. }: Subject,
    highest: Option<(f64, Step)>,
    lowest_missed: Option<(f64, Step)>,
    early: Option<Early>,
    is_enough: bool,
) -> Verdict {
    let why_missed = |step: &Step| step.missed.join(", ");
    let ended = early
        .as_ref()
        .map(|early| format!(". The search stopped early: {}", early.why()))
        .unwrap_or_default();
    let Some((held, of_held)) = highest else {
        return Verdict::failed(match lowest_missed {
            Some((rate, step)) => {
                let streams = match step.numbers.cause(&causes::Numbers::default()) {
                    cause @ causes::Cause::Streams(_) => format!("; {}", cause.sentence()),
                    _ => String::new(),
                };
                format!(
                    "inconclusive: even the lowest step, {rate} {what}, failed: {}{streams}{ended}",
                    why_missed(&step)
                )
            }
            None => "inconclusive: the time limit was too short for a step".to_owned(),
        });
    };
    let Some((rate, step)) = lowest_missed else {
        return Verdict::failed(match early {
            Some(_) => {
                format!("inconclusive: all thresholds passed up to {held} {what}{ended}")
            }
            None => format!("inconclusive: all thresholds passed up to {held} {what}, {end}"),
        });
    };
    if !is_enough {
        return Verdict::failed(format!(
            "inconclusive: all thresholds passed up to {held} {what}; at {rate}, {}{ended}",
            why_missed(&step)
        ));
    }
    let cause = step.numbers.cause(&of_held.numbers);
    let in_words = cause.sentence();
    if matches!(cause, causes::Cause::Client(_) | causes::Cause::Streams(_)) {
        // Pods are always created from this machine, so more runners would not help.
        let in_words = match what {
            "pods/s" => {
                "the load generator cannot create pods any faster: run the search from another machine"
            }
            _ => &in_words,
        };
        return Verdict::failed(format!(
            "inconclusive: the server sustains at least {held} {what}, but {in_words}"
        ));
    }
    Verdict::passed(format!(
        "capacity is between {held} and {rate} {what}: at {rate}, {}. Bottleneck: {in_words}{ended}",
        why_missed(&step)
    ))
}
