//! The benchmark `search`: how much can an API server take? It finds the highest rate at which limits hold.
//!
//! ```text
//! rates (which rate comes next) → steps (one load at that rate, judged) → causes (what gave in first)
//! ```
//!
//! Each step is an open loop over connections that were warmed up for a second. The rate doubles as long as all limits
//! hold, then halves the distance between the highest rate that held and the lowest that did not, until these are close.
//! These two rates are the answer, once both were tried again.
//!
//! Input: a [`Config`]. Output: a load phase for each step, named after its rate, and these metrics:
//!
//! | metric | unit | meaning |
//! | --- | --- | --- |
//! | `highest_rate` | requests-per-second or objects-per-second | the highest rate at which all limits held |
//! | `lowest_rate_missed` | the same | the lowest rate above it at which a limit did not hold |
//! | `highest_count`, `lowest_count_missed` | count | the same with `grow`, where the number of things grows and not the rate |
//! | `objects_without_times` | objects | new objects of a step whose time to their condition is unknown; only if there are any |

mod pods;
mod rates;
mod requests;
mod sizes;

use kperf_sdk::benchmark::prelude::*;

use rates::{Came, Rates};

/// What to search for. Give either `profile` or `pod`.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Config {
    /// A load profile with one spec. Its rate, total and duration are replaced. Its clients and connections are the least
    /// that are used.
    profile: Option<Value>,
    /// Number of clients at every rate. If absent, as many as the rate needs.
    #[schemars(range(min = 1))]
    clients: Option<u64>,
    /// Number of connections. If absent, as many as the clients need.
    #[schemars(range(min = 1))]
    connections: Option<u64>,
    /// The manifest of a pod, to search for how many such pods can be created a second.
    pod: Option<Value>,
    /// What grows instead of the rate. A profile keeps its own rate then, and can be left out.
    grow: Option<sizes::Grow>,
    /// Limits that have to hold, written as for --threshold.
    limits: Vec<String>,
    /// The first rate to try, in requests or pods a second; with `grow`, the first number of things.
    #[schemars(extend("exclusiveMinimum" = 0))]
    from: f64,
    /// The highest rate or number to try.
    #[schemars(extend("exclusiveMinimum" = 0))]
    to: f64,
    /// How exact the answer must be: the share by which the highest rate that held and the lowest that did not may
    /// differ.
    #[schemars(range(min = 0.001, max = 1))]
    precision: f64,
    /// Shortest duration of a step, in seconds. A step is longer where its percentiles need more requests.
    #[schemars(range(min = 1, max = 600))]
    step_seconds: u64,
    /// Time limit of the search in seconds: no step begins that would end later. If absent, the search takes as long as
    /// it needs.
    timeout_seconds: Option<u64>,
    /// Number of runners that share the load. Where they run is the user's choice.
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

/// Result of one step.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    /// Why the rate did not hold; empty if it did.
    missed: Vec<String>,
    /// True if trying again would not change the result.
    is_certain: bool,
    /// Measurements of the API servers and of this machine.
    numbers: causes::Numbers,
}

/// What a search is about, in its words.
#[derive(Clone, Copy)]
struct Subject {
    /// What follows a number: `requests a second`.
    what: &'static str,
    /// What follows a number in the name of a step.
    step: &'static str,
    /// Names of the metrics for the highest number that held and the lowest that did not, and their unit.
    metrics: [&'static str; 2],
    unit: &'static str,
    /// Why the search may end though all limits hold.
    end: &'static str,
}

const REQUESTS: Subject = Subject {
    what: "requests a second",
    step: "/s",
    metrics: ["highest_rate", "lowest_rate_missed"],
    unit: "requests-per-second",
    end: END,
};
const PODS: Subject = Subject {
    what: "pods a second",
    unit: "objects-per-second",
    ..REQUESTS
};

/// Why a search ends though all limits hold.
const END: &str = "where the search was to end: go on with a higher --to";
const NO_ROOM: &str =
    "and the cluster has no room for a step with more pods: add nodes, or take shorter steps";

struct Search;

impl Benchmark for Search {
    type Config = Config;

    fn wanted_grants() -> Vec<String> {
        // Needed to find out how many pods the cluster has room for.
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
                "give either `profile` or `pod`: what is to be sent, or created, faster and faster",
            )),
        }
    }
}

kperf_sdk::export_benchmark!(Search);

/// In a dry run the host denies these calls, and checks the permissions for them.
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

/// Searches for how many things may exist.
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

/// Fails if a limit cannot be read, before anything is sent.
fn check(limits: &[String]) -> Result<(), Failure> {
    run::judge("", limits, None).map(|_| ())
}

/// Why a search ended before its answer was exact enough.
#[derive(Clone, Debug)]
enum Early {
    /// Time or tries were used up. The rates tried so far may be an answer.
    Enough(&'static str),
    /// The load could not be sent any more.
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

const TIME_IS_UP: Early = Early::Enough("the time is up");
const RESTLESS: Early = Early::Enough(
    "the same rate holds one time and not the next, so end other work on the server's machine",
);

/// Keeps the search within the user's time limit.
struct Clock {
    /// None = no limit.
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

    /// True if a step of this length would probably end in time.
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

/// Looks for the highest rate at which `step` holds. `seconds` returns how long to send at a rate, and `end` is why a search
/// may end though all limits hold.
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
        // Always make the first step, which is an answer already.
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
            // If lower rates held, a server that fails at this one has reached its limit. If none held, there is no
            // answer.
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
        // Shown as the answer if the user stops the search.
        if let Some(rate) = rates.highest_held() {
            run::describe(&format!("search: {rate} {what} held"));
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
    // The last try that held came after all others, so it says most.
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

/// The answer in a sentence. `early` is why the search could not go on, and `is_enough` says whether the two rates are an
/// answer.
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
        .map(|early| format!(". Then the search ended: {}", early.why()))
        .unwrap_or_default();
    let Some((held, of_held)) = highest else {
        return Verdict::failed(match lowest_missed {
            Some((rate, step)) => {
                let streams = match step.numbers.cause(&causes::Numbers::default()) {
                    cause @ causes::Cause::Streams(_) => format!("; {}", cause.sentence()),
                    _ => String::new(),
                };
                format!(
                    "no answer: the limits do not even hold at {rate} {what}: {}{streams}{ended}",
                    why_missed(&step)
                )
            }
            None => "no answer: there was no time for a step".to_owned(),
        });
    };
    let Some((rate, step)) = lowest_missed else {
        return Verdict::failed(match early {
            Some(_) => {
                format!("no full answer: all limits held up to {held} {what}{ended}")
            }
            None => format!("no answer: all limits held up to {held} {what}, {end}"),
        });
    };
    if !is_enough {
        return Verdict::failed(format!(
            "no full answer: all limits held up to {held} {what}, at {rate} {}{ended}",
            why_missed(&step)
        ));
    }
    let cause = step.numbers.cause(&of_held.numbers);
    let in_words = cause.sentence();
    if matches!(cause, causes::Cause::Client(_) | causes::Cause::Streams(_)) {
        // Pods are created from this machine, even if runners send the load of requests.
        let in_words = match what {
            "pods a second" => "this machine cannot create more: search from another one",
            _ => &in_words,
        };
        return Verdict::failed(format!(
            "no answer: the server takes {held} {what} and perhaps more, but {in_words}"
        ));
    }
    Verdict::passed(format!(
        "{held} to {rate} {what}: at {rate} {}. What gave in first: {in_words}{ended}",
        why_missed(&step)
    ))
}
