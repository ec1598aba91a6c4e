//! Runs the phases of a load sequentially on the same connections.

use std::{
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    time::{Duration, SystemTime},
};

use anyhow::{Context as _, anyhow};
use kperf_cluster::access::gate::Gate;
use kperf_load::{
    ConnectError, Engine, Stop,
    measure::self_check,
    plan::{EngineConfig, PhasePlan, Protocol, Target},
    result::Interval,
};
use kperf_results::measured::MeasuredPhase;

use crate::{
    input::profile::ContentType,
    load::source::{self, Entry, PhaseContext},
    process::exit::{Exit, Failed, OrExit as _},
    servers::classify::{self, Classes},
    terminal::{say, warn},
};

mod held_watches;
mod shards;

pub use shards::{check_instances, shards, shares_times};

/// A phase that is ready to run: its configuration and its loaded generators.
#[derive(Clone)]
pub struct PhaseSpec {
    pub plan: PhasePlan,
    /// How long to send the same load before measuring starts.
    pub warm_up: Option<Duration>,
    pub entries: Vec<Entry>,
}

/// Receives progress events while phases run.
pub trait PhaseListener {
    fn begin(&mut self, plan: &PhasePlan);
    fn interval(&mut self, plan: &PhasePlan, interval: Interval);
    fn end(&mut self);
}

/// Ignores all events. Used for warm-ups.
struct NoListener;

impl PhaseListener for NoListener {
    fn begin(&mut self, _: &PhasePlan) {}

    fn interval(&mut self, _: &PhasePlan, _: Interval) {}

    fn end(&mut self) {}
}

/// Runs phases on a set of open connections.
pub struct PhaseRunner {
    engine: Engine,
    config: EngineConfig,
    shards_reason: String,
    run_id: String,
    seed: u64,
    gate: Arc<Gate>,
    classes: Option<Arc<Classes>>,
    start_at: Option<SystemTime>,
    /// Number of phases started so far.
    phases: u32,
}

impl PhaseRunner {
    /// Opens the connections. With `in_process_server`, half of the cores are left to the simulator. `gate` checks the
    /// requests of untrusted plugins. `stop` cancels the attempt.
    #[allow(
        clippy::too_many_arguments,
        reason = "the arguments are unrelated settings of the run"
    )]
    pub fn connect(
        target: &Target,
        description: &str,
        in_process_server: bool,
        specs: &[PhaseSpec],
        mut config: EngineConfig,
        run_id: &str,
        seed: u64,
        gate: Arc<Gate>,
        stop: &Stop,
    ) -> Result<Self, Failed> {
        if target.tls.is_none() {
            // HTTP/2 is only negotiated in the TLS handshake.
            config.protocol = Protocol::Http1;
        }
        let (shards, shards_reason) = shards(config.shards, config.conns, specs, in_process_server);
        check_instances(specs, shards)?;
        config.shards = Some(shards);
        let mut engine = connect(target, &config, stop, description)?;
        if config.protocol == Protocol::Http2
            && engine.as_ref().is_err_and(ConnectError::is_without_http2)
        {
            say(format_args!(
                "{description} supports only HTTP/1.1, so each client uses its own connection"
            ));
            config.protocol = Protocol::Http1;
            engine = connect(target, &config, stop, description)?;
        }
        let engine = engine
            .with_context(|| format!("cannot connect to {description}"))
            .or_exit(Exit::Target)?;
        if let Some(max_streams) = engine.connections().max_streams {
            let warnings = specs
                .iter()
                .filter_map(|spec| held_watches::warning(spec, config.conns, max_streams));
            warnings.for_each(warn);
        }
        Ok(Self {
            engine,
            config,
            shards_reason,
            run_id: run_id.to_owned(),
            seed,
            gate,
            classes: None,
            start_at: None,
            phases: 0,
        })
    }

    /// Records, for each series, the labels under which the API server reports its requests.
    #[must_use]
    pub fn classified(mut self, classes: Arc<Classes>) -> Self {
        self.classes = Some(classes);
        self
    }

    /// Starts the next phase at a wall-clock time, or immediately if that time has passed.
    #[must_use]
    pub fn starting_at(mut self, at: Option<SystemTime>) -> Self {
        self.start_at = at;
        self
    }

    /// If a warm-up is configured, sends the load of the first phase and discards the measurements.
    pub fn warm_up(&mut self, specs: &[PhaseSpec], stop: &Stop) {
        if let Some(first) = specs.first()
            && first.warm_up.is_some()
        {
            let plan = PhasePlan {
                // Generators name objects after their phase. With the same name, the first phase would find that its
                // objects already exist.
                name: "warm-up".to_owned(),
                total: None,
                duration: first.warm_up,
                ..first.plan.clone()
            };
            let warm_up = PhaseSpec {
                plan,
                ..first.clone()
            };
            self.phase(&warm_up, stop, &mut NoListener);
        }
    }

    /// Runs the phases in order, and stops at the first phase that does not complete.
    pub fn run(
        &mut self,
        specs: &[PhaseSpec],
        stop: &Stop,
        listener: &mut dyn PhaseListener,
    ) -> Vec<MeasuredPhase> {
        let mut phases = Vec::with_capacity(specs.len());
        for spec in specs {
            let phase = self.phase(spec, stop, listener);
            let completed = phase.report.is_completed();
            phases.push(phase);
            if !completed {
                break;
            }
        }
        phases
    }

    fn phase(
        &mut self,
        spec: &PhaseSpec,
        stop: &Stop,
        listener: &mut dyn PhaseListener,
    ) -> MeasuredPhase {
        let plan = &spec.plan;
        let mut factory = source::factory(
            spec.entries.clone(),
            PhaseContext {
                run_id: self.run_id.clone(),
                phase: plan.name.clone(),
                number: self.phases,
                seed: self.seed,
                deadline: self.config.deadline,
                gate: Arc::clone(&self.gate),
            },
        );
        if let Some(classes) = &self.classes {
            factory = classify::classified(factory, Arc::clone(classes));
        }
        self.phases += 1;
        listener.begin(plan);
        let at = self.start_at.take();
        let result = self
            .engine
            .run_at(at, plan, &factory, stop, &mut |interval| {
                listener.interval(plan, interval);
            });
        listener.end();
        let verdict = self_check(&result, plan, self.config.tick);
        MeasuredPhase::new(&result, &self.settings(plan, result.is_replay), &verdict)
    }

    fn settings(&self, plan: &PhasePlan, is_replay: bool) -> Vec<(String, String)> {
        let config = &self.config;
        let time = |duration: Duration| {
            kperf_text::time(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
        };
        let mut content_types = ContentType::ALL.into_iter();
        let content_type = content_types.find(|known| known.accept() == config.accept);
        let mut settings = vec![
            (
                "rate",
                if is_replay {
                    "replay".to_owned()
                } else {
                    plan.pace.rate_per_sec().to_string()
                },
            ),
            ("conns", config.conns.to_string()),
            ("clients", plan.clients.to_string()),
            ("shards", config.shards.unwrap_or(1).to_string()),
            ("shards_reason", self.shards_reason.clone()),
            (
                "http",
                match config.protocol {
                    Protocol::Http2 => "HTTP/2",
                    Protocol::Http1 => "HTTP/1.1",
                }
                .to_owned(),
            ),
            (
                "content_type",
                content_type.map_or("", ContentType::as_str).to_owned(),
            ),
            (
                "compression",
                if config.gzip { "gzip" } else { "off" }.to_owned(),
            ),
            ("max_retries", plan.max_retries.to_string()),
            ("max_backlog", config.max_backlog_of(plan).to_string()),
            (
                "deadline",
                config.deadline.map_or_else(|| "none".to_owned(), time),
            ),
            ("tick", time(config.tick)),
            ("pile_up", time(config.pile_up)),
            (
                "receive_stamps",
                if config.kernel_timestamps {
                    "kernel"
                } else {
                    "read"
                }
                .to_owned(),
            ),
            ("seed", self.seed.to_string()),
        ];
        if let Some(total) = plan.total {
            settings.push(("total", total.to_string()));
        }
        if let Some(duration) = plan.duration {
            settings.push(("duration_ns", duration.as_nanos().to_string()));
        }
        if let Some(drain) = config.drain {
            settings.push(("drain", time(drain)));
        }
        settings
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect()
    }
}

/// Connects on a separate thread, so that the user can interrupt the wait for an unresponsive server.
fn connect(
    target: &Target,
    config: &EngineConfig,
    stop: &Stop,
    description: &str,
) -> Result<Result<Engine, ConnectError>, Failed> {
    const STOP_CHECK: Duration = Duration::from_millis(50);
    let (done, connected) = mpsc::channel();
    let (target, config) = (target.clone(), config.clone());
    std::thread::Builder::new()
        .name("connect".to_owned())
        .spawn(move || done.send(Engine::connect(target, config)).ok())
        .context("cannot start the connection thread")
        .or_exit(Exit::Failure)?;
    loop {
        match connected.recv_timeout(STOP_CHECK) {
            Ok(engine) => return Ok(engine),
            Err(RecvTimeoutError::Timeout) if !stop.is_stopped() => {}
            Err(RecvTimeoutError::Timeout) => {
                return Err(Exit::Interrupted.because(anyhow!(
                    "interrupted while connecting to {description}; nothing was sent"
                )));
            }
            Err(RecvTimeoutError::Disconnected) => {
                return Err(Exit::Failure.because(anyhow!(
                    "the thread that connects to {description} panicked"
                )));
            }
        }
    }
}
