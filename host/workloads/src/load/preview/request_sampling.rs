//! Samples the requests of a generator from a separate instance. Nothing is sent, and the instances of the real run are
//! not affected.
//!
//! The result is [`Intents`]: the API operations that the load would perform. A *round* examines the load once, with new
//! seeds. A *reactive* generator chooses its requests from earlier responses.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use kperf_cluster::{
    access::authorization_gate::{Access, Gate},
    run_preview::Intents,
};
use kperf_engine::{
    config::ArrivalProcess,
    request::{ShardContext, Source, SourceError, Template},
};
use kperf_run::run_id;
use tracing::subscriber::NoSubscriber;

use super::{
    own_objects::{has_new_target, is_change, remove_new_objects},
    workflow_intents::{ExampleStep, WorkflowSteps},
};
use crate::load::{
    generator_request_source::{self, PhaseContext, WeightedGenerator, paced_shares},
    phases::PreparedPhase,
    workflow_sampling::{request_body, request_path, simulate_successes},
};

/// Maximum number of requests to examine for a generator that writes or has its own schedule.
const MAX_REQUESTS: u64 = 100_000;
/// Maximum number of requests to examine if only the request kinds matter, as for a read-only generator.
const MAX_REQUESTS_FOR_KINDS: u64 = 1024;
const BATCH_SIZE: u64 = 256;
/// Time limit for all generators together. Each generator yields at least one batch.
const TIMEOUT: Duration = Duration::from_secs(5);
/// A short load is repeated with other seeds, because a random generator addresses other objects in each run.
const MAX_ROUNDS: u64 = 256;
/// A generator that addresses the same objects in this many rounds is taken to be deterministic.
const DETERMINISTIC_ROUNDS: u64 = 12;

/// Which requests to examine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Coverage {
    All,
    /// Only the requests that may change existing objects.
    Changes {
        /// False if the gate denies such requests of third-party generators.
        includes_third_party: bool,
    },
    /// Enough for a plan, when no cluster is queried about the objects.
    Plan,
}

/// The examined requests of one entry of a phase.
#[derive(Debug, Default)]
pub(super) struct Sample {
    pub(super) intents: Intents,
    /// The number of requests of the first runner in the first round.
    pub(super) requests: u64,
    /// True if the first round reached the end of the phase or of the generator.
    pub(super) is_complete: bool,
    /// The scheduled time of the last of these requests, if the generator has its own schedule.
    pub(super) last_arrival: Option<Duration>,
    /// The steps of each workflow, by its name.
    pub(super) workflows: BTreeMap<String, Vec<ExampleStep>>,
    /// True if the generator has requests that belong to no workflow.
    pub(super) has_plain_requests: bool,
    is_reactive: bool,
    may_write: bool,
    /// The number of requests of the runners after the first.
    other_requests: u64,
    /// True if the sample reached its limits before the last request of the last runner.
    omits_runners: bool,
}

impl Sample {
    fn examined(&self) -> u64 {
        self.requests + self.other_requests
    }
}

/// One sample for each entry of each phase. Each of the `runners` sends the whole load.
pub(super) fn sample_all(
    phases: &[PreparedPhase],
    runners: u32,
    coverage: Coverage,
) -> Vec<Vec<Sample>> {
    let entries: usize = phases.iter().map(|phase| phase.generators.len()).sum();
    let mut remaining = u32::try_from(entries).unwrap_or(u32::MAX);
    let end = Instant::now() + TIMEOUT;
    let mut sample = |phase: &PreparedPhase, entry: &WeightedGenerator| {
        let now = Instant::now();
        // Each of the remaining entries gets an equal part of the remaining time.
        let deadline = now + end.saturating_duration_since(now) / remaining.max(1);
        remaining = remaining.saturating_sub(1);
        let sampler = Sampler {
            phase,
            entry,
            runners,
            coverage,
            deadline,
        };
        sampler.sample()
    };
    // A generator's messages would repeat those of the real run, with another run id.
    tracing::subscriber::with_default(NoSubscriber::new(), || {
        phases
            .iter()
            .map(|phase| Vec::from_iter(phase.generators.iter().map(|entry| sample(phase, entry))))
            .collect()
    })
}

/// The intents of all samples together.
pub(super) fn merge(samples: &[Vec<Sample>]) -> Intents {
    let mut intents = Intents::default();
    for sample in samples.iter().flatten() {
        intents.merge(&sample.intents);
    }
    intents
}

struct Sampler<'a> {
    phase: &'a PreparedPhase,
    entry: &'a WeightedGenerator,
    runners: u32,
    coverage: Coverage,
    deadline: Instant,
}

impl Sampler<'_> {
    fn sample(&self) -> Sample {
        let mut sample = Sample::default();
        if self.is_skipped() {
            return sample;
        }
        let mut caveats = Vec::new();
        if let Err(error) = self.round(&mut sample) {
            let (requests, reason) = (sample.examined(), error.message);
            let location = &self.entry.location;
            let sampled = kperf_text::count(requests, "request");
            let reason = format!("{location}: failed after {sampled}: {reason}");
            sample.intents.add_failure(reason);
        } else if sample.omits_runners || !sample.is_complete && sample.requests > 0 {
            sample.intents.mark_sampled();
            let requests = sample.examined();
            caveats.push(format!("only a sample of {requests} requests was examined"));
        } else if let Some(requests) = self.add_further_rounds(&mut sample) {
            sample.intents.mark_sampled();
            caveats.push(format!(
                "this generator targets different objects on each run, so the run may modify or delete existing objects that \
                 are not listed here; only a sample of {requests} requests was examined"
            ));
        }
        // In a closed loop without a total, the number of requests depends on the server.
        if sample.is_complete || self.phase.config.pacing.is_open_loop() {
            let shares = paced_shares(&self.phase.generators).max(self.entry.shares.into());
            let factor = f64::from(self.entry.shares) / shares * f64::from(self.runners);
            sample.intents.count_sampled_objects(factor);
        }
        if sample.is_reactive && !sample.intents.describe_writes().is_empty() {
            caveats.push("this generator's requests depend on the server's responses; the preview used simulated responses, so the run may send other requests".to_owned());
        }
        if self.entry.impersonates || self.entry.user.is_some() {
            sample.intents.mark_impersonated();
            caveats.push("the permissions of impersonated users are not checked".to_owned());
        }
        for caveat in caveats {
            let location = &self.entry.location;
            sample.intents.add_caveat(format!("{location}: {caveat}"));
        }
        sample
    }

    /// Empty if the run has no ID.
    fn run(&self) -> &str {
        self.entry.scope.run.as_deref().unwrap_or_default()
    }

    fn covers_only_changes(&self) -> bool {
        matches!(self.coverage, Coverage::Changes { .. })
    }

    /// Returns whether the generator need not be opened, because it cannot change existing objects.
    fn is_skipped(&self) -> bool {
        match self.coverage {
            Coverage::All | Coverage::Plan => false,
            _ if self.entry.plugin.is_trusted() => self.entry.object_hints.spares_existing_objects,
            Coverage::Changes {
                includes_third_party,
            } => !includes_third_party,
        }
    }

    /// Adds further rounds after a complete first round. Returns the number of requests in all rounds if the rounds
    /// differ.
    fn add_further_rounds(&self, sample: &mut Sample) -> Option<u64> {
        let mut existing = sample.intents.clone();
        remove_new_objects(&mut existing, self.run());
        if self.coverage == Coverage::Plan || !existing.may_affect_existing() {
            return None;
        }
        let first_len = sample.intents.len();
        let mut requests = sample.examined();
        for round in 1..MAX_ROUNDS {
            let is_deterministic =
                round >= DETERMINISTIC_ROUNDS && sample.intents.len() == first_len;
            let is_over_budget = requests >= MAX_REQUESTS || Instant::now() >= self.deadline;
            let mut next = Sample::default();
            if is_deterministic || is_over_budget || self.round(&mut next).is_err() {
                break;
            }
            requests += next.examined();
            sample.intents.merge(&next.intents);
        }
        (sample.intents.len() > first_len).then_some(requests)
    }

    /// Examines the requests of every runner that may write, because runners address different objects.
    fn round(&self, sample: &mut Sample) -> Result<(), SourceError> {
        self.examine(0, sample)?;
        if !sample.may_write || self.coverage == Coverage::Plan {
            return Ok(());
        }
        for runner in 1..self.runners {
            if sample.examined() >= MAX_REQUESTS || Instant::now() >= self.deadline {
                sample.omits_runners = true;
                break;
            }
            let mut other = Sample::default();
            self.examine(runner, &mut other)?;
            sample.intents.merge(&other.intents);
            sample.other_requests += other.requests;
            sample.omits_runners |= !other.is_complete && other.requests > 0;
        }
        Ok(())
    }

    /// Examines the requests of one instance with a new seed.
    fn examine(&self, runner: u32, sample: &mut Sample) -> Result<(), SourceError> {
        let mut source = self.open(runner)?;
        let writes = source
            .templates()
            .iter()
            .any(|template| !template.method.is_safe());
        let (is_scheduled, run) = (source.owns_arrivals(), self.run());
        // Unless it follows a schedule, such as an audit log, a built-in generator repeats the patterns of its templates.
        let is_repetitive = self.entry.plugin.is_trusted() && !is_scheduled;
        let is_harmless = |template: &Template| {
            template.method.is_safe()
                || is_repetitive && (!is_change(template) || has_new_target(template, run))
        };
        if self.covers_only_changes() && source.templates().iter().all(is_harmless) {
            return Ok(());
        }
        sample.may_write = writes;
        sample.is_reactive = source.wants_outcomes();
        let total = self.total(is_scheduled);
        let budget = if is_scheduled || writes && self.coverage != Coverage::Plan {
            MAX_REQUESTS
        } else {
            MAX_REQUESTS_FOR_KINDS
        };
        let mut steps = WorkflowSteps::new(&self.entry.location, run);
        // If a whole batch of a repetitive generator spares the existing objects, the later batches are taken to do so too.
        let mut may_end_early = self.covers_only_changes() && is_repetitive;
        loop {
            let limit = (total.min(budget) - sample.requests).min(BATCH_SIZE) as u32;
            let mut is_last = false;
            let limit = if is_scheduled {
                self.arrivals(&mut *source, limit, sample, &mut is_last)?
            } else {
                limit
            };
            let taken = take(
                &mut *source,
                limit,
                &mut sample.intents,
                &mut steps,
                &mut is_last,
            )?;
            sample.requests += u64::from(taken);
            sample.is_complete = is_last || sample.requests >= total;
            let is_over_budget = sample.requests >= budget || Instant::now() >= self.deadline;
            if may_end_early {
                remove_new_objects(&mut sample.intents, run);
                may_end_early = !sample.intents.may_affect_existing();
            }
            let ends_early = may_end_early && sample.requests >= BATCH_SIZE;
            if sample.is_complete || is_over_budget || taken == 0 || ends_early {
                let templates = source.templates();
                steps.add_unreached(templates, &mut sample.intents);
                if self.covers_only_changes() {
                    remove_new_objects(&mut sample.intents, run);
                    self.add_unexamined_changes(&*source, &steps, sample);
                }
                sample.workflows = steps.examples(templates);
                sample.has_plain_requests =
                    templates.iter().any(|template| template.workflow.is_none());
                return Ok(());
            }
        }
    }

    /// Records that the sample says nothing about later changes: those in the rest of a schedule, and those that a
    /// third-party generator has a template for, but has not made yet.
    fn add_unexamined_changes(
        &self,
        source: &dyn Source,
        steps: &WorkflowSteps<'_>,
        sample: &mut Sample,
    ) {
        let templates = source.templates();
        let has_later_changes =
            source.owns_arrivals() && !sample.is_complete && templates.iter().any(is_change);
        let has_unused_template = !self.entry.plugin.is_trusted()
            && (sample.is_reactive || !sample.is_complete)
            && steps.unreached(templates).any(is_change);
        if has_later_changes || has_unused_template {
            sample.intents.add_failure(format!(
                "{}: the sample does not show which objects later requests change",
                self.entry.location
            ));
        }
    }

    /// Counts the next arrivals that are scheduled within the phase, up to `limit`. Sets `is_last` if no more follow.
    fn arrivals(
        &self,
        source: &mut dyn Source,
        limit: u32,
        sample: &mut Sample,
        is_last: &mut bool,
    ) -> Result<u32, SourceError> {
        let times = source.schedule(limit)?;
        let end = self.phase.config.duration.unwrap_or(Duration::MAX);
        let end = end.max(self.phase.warm_up.unwrap_or_default());
        let in_phase = times.partition_point(|&ns| Duration::from_nanos(ns) < end);
        if let Some(&last) = times.get(..in_phase).and_then(<[u64]>::last) {
            sample.last_arrival = Some(Duration::from_nanos(last));
        }
        *is_last = in_phase < times.len();
        if times.is_empty() {
            // A reactive generator is either done, or waits for a response that the preview cannot simulate.
            *is_last = !source.wants_outcomes() || source.next(1)?.done;
        }
        Ok(in_phase as u32)
    }

    /// An upper bound of the number of requests that one instance yields, in the phase or in its warm-up.
    fn total(&self, is_scheduled: bool) -> u64 {
        let config = &self.phase.config;
        // The number of Poisson arrivals has no upper bound.
        let is_exact = config.pacing.is_open_loop() && config.arrivals == ArrivalProcess::Uniform;
        let within = |duration| {
            if is_exact && !is_scheduled {
                config.pacing.count_by(duration).ceil() as u64
            } else {
                u64::MAX
            }
        };
        let paced = config.duration.map_or(u64::MAX, within);
        let in_phase = paced.min(config.total.unwrap_or(u64::MAX));
        in_phase.max(self.phase.warm_up.map_or(0, within))
    }

    fn open(&self, runner: u32) -> Result<Box<dyn Source>, SourceError> {
        let seed = run_id::random_seed();
        let context = PhaseContext {
            run_id: run_id::new(SystemTime::now(), seed),
            phase: self.phase.config.name.clone(),
            number: 0,
            seed,
            deadline: None,
            // Grants are checked elsewhere; nothing is sent from here.
            gate: Arc::new(Gate::new(Access {
                targets_simulator: true,
                ..Access::for_user_profile(Vec::new())
            })),
            sends_requests: false,
        };
        let shard = ShardContext {
            shard: 0,
            shards: 1,
        };
        let entry = WeightedGenerator {
            runner: (self.runners > 1).then_some((runner, self.runners)),
            ..self.entry.clone()
        };
        generator_request_source::open(&[entry], &context, shard)
    }
}

/// Adds up to `limit` requests to `intents`, and returns their number. Sets `is_last` if the generator is done.
fn take(
    source: &mut dyn Source,
    limit: u32,
    intents: &mut Intents,
    steps: &mut WorkflowSteps<'_>,
    is_last: &mut bool,
) -> Result<u32, SourceError> {
    let mut taken = 0;
    while taken < limit {
        let batch = source.next(limit - taken)?;
        for row in batch.rows() {
            let Some(template) = source.templates().get(row.template as usize) else {
                continue;
            };
            intents.add_http(
                template.method.as_str(),
                &request_path(&batch, &row, template),
                Some(request_body(&batch, &row, template)),
            );
        }
        steps.add_following(source, &batch, intents)?;
        taken += batch.count;
        *is_last |= batch.done;
        if batch.done || batch.count == 0 {
            break;
        }
        if source.wants_outcomes() {
            let outcomes = simulate_successes(source, &batch);
            source.observe(outcomes)?;
        }
        // Only a schedule requires exactly `limit` requests. Large bodies make for small batches, and take time.
        if !source.owns_arrivals() {
            break;
        }
    }
    Ok(taken)
}
