//! Runs the phases of a load sequentially on the same connections.

use std::{
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    time::{Duration, SystemTime},
};

use anyhow::{Context as _, anyhow};
use kperf_cluster::{
    access::{authorization_gate::Gate, field_managers},
    server_metrics::ThrottlingMonitor,
};
use kperf_engine::{
    ConnectError, Engine, StopSignal,
    config::{ArrivalProcess, EngineConfig, Growth, Pacing, PhaseConfig, Protocol, Target},
    measure::{busy_clients::ClientShortageDetector, self_check},
    phase_result::{Interval, PhaseResult},
    warning_header::SharedWarnings,
};
use kperf_input::profile::{Connections, ContentType, arrivals_name, auto_conns};
use kperf_monitoring::server_metrics::request_labels::{self, SeriesClasses};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::{print_message, warnings::WarningPrinter},
};
use kperf_report::ConditionKind;
use kperf_results::report_builder::{MeasuredPhase, OpenGap};
use kperf_run::Run;

use crate::load::generator_request_source::{self, PhaseContext, WeightedGenerator};

mod held_watches;
mod shard_count;
mod watch_stream_usage;

use held_watches::HeldWatches;
use shard_count::choose_shards;
pub use shard_count::{check_instances, check_shards, shards_warning, supports_sharding};

/// A phase that is ready to run: its configuration and its loaded generators.
#[derive(Clone, Debug)]
pub struct PreparedPhase {
    pub config: PhaseConfig,
    /// How long to send the same load before measuring starts.
    pub warm_up: Option<Duration>,
    pub generators: Vec<WeightedGenerator>,
    /// Set if the phase is one of several concurrent loads.
    pub own_connections: Option<Connections>,
    pub has_auto_conns: bool,
    pub content_type: ContentType,
}

impl PreparedPhase {
    /// A load that cannot create objects needs no cleanup.
    pub fn may_create(&self) -> bool {
        self.generators
            .iter()
            .any(|entry| entry.object_hints.may_create)
    }

    /// Returns whether all generators declare `x-predictable`, so that one instance shows what the phase sends.
    pub fn is_predictable(&self) -> bool {
        let mut manifests = self.generators.iter().map(|entry| entry.plugin.manifest());
        manifests.all(|manifest| manifest.declarations.is_predictable)
    }
}

/// The duration of the phases, as far as it does not depend on the server.
pub fn planned_seconds(phases: &[PreparedPhase]) -> f64 {
    longest_load(phases, |phase| {
        phase_seconds(phase) + phase.warm_up.unwrap_or_default().as_secs_f64()
    })
}

/// Like [`planned_seconds`], without the warm-up.
pub fn measured_seconds(phases: &[PreparedPhase]) -> f64 {
    longest_load(phases, phase_seconds)
}

fn phase_seconds(PreparedPhase { config, .. }: &PreparedPhase) -> f64 {
    let by_pacing = match &config.pacing {
        Pacing::Staged(stages) => Some(stages.duration().as_secs_f64()),
        Pacing::OpenLoop { rate_per_sec } => config.total.map(|total| total as f64 / rate_per_sec),
        Pacing::ClosedLoop => None,
    };
    let limits = by_pacing
        .into_iter()
        .chain(config.duration.map(|limit| limit.as_secs_f64()));
    limits.reduce(f64::min).unwrap_or(0.0)
}

fn longest_load(phases: &[PreparedPhase], seconds: fn(&PreparedPhase) -> f64) -> f64 {
    split_into_loads(phases)
        .map(|load| load.iter().map(seconds).sum())
        .fold(0.0, f64::max)
}

/// Groups the phases that run sequentially on the same connections.
pub(super) fn split_into_loads(phases: &[PreparedPhase]) -> impl Iterator<Item = &[PreparedPhase]> {
    phases.chunk_by(|_, next| next.own_connections.is_none())
}

fn own_connections(load: &[PreparedPhase]) -> Option<Connections> {
    load.first()?.own_connections
}

/// The number of connections that a load needs with this stream limit; `None` without `conns: auto`.
fn max_auto_conns(load: &[PreparedPhase], max_streams: u32) -> Option<u32> {
    load.iter()
        .filter(|phase| phase.has_auto_conns)
        .map(|phase| {
            // The layout is not chosen yet, so count the clients as for one connection on one thread.
            let (conns, shards) = (1, 1);
            auto_conns(
                &HeldWatches::new(phase).with_clients(conns, shards),
                max_streams,
            )
        })
        .max()
}

/// The settings of a run for the loads that this process sends.
#[derive(Clone)]
pub struct LoadSettings {
    pub warnings: WarningPrinter,
    pub target: Target,
    /// Describes the origin of the target, for messages.
    pub description: String,
    /// If true, half of the cores are left to the simulator.
    pub in_process_server: bool,
    pub config: EngineConfig,
    pub run_id: String,
    /// Below 2^53.
    pub seed: u64,
}

impl LoadSettings {
    pub fn from_run(run: &Run) -> Self {
        Self {
            warnings: run.job.invocation.warnings.clone(),
            target: run.target.server.clone(),
            description: run.target.description.clone(),
            in_process_server: run.target.in_process_server(),
            config: run.job.load.clone(),
            run_id: run.id.clone(),
            seed: run.seed,
        }
    }

    /// Each load has its own seed, so that it does not repeat the object names of another load.
    #[must_use]
    pub fn for_load(&self, index: u32) -> Self {
        Self {
            seed: self.seed.wrapping_add(index.into()) & ((1 << 53) - 1),
            ..self.clone()
        }
    }
}

/// Receives progress events while phases run.
pub trait PhaseListener {
    fn on_start(&mut self, phase: &PhaseConfig);
    fn on_interval(&mut self, phase: &PhaseConfig, interval: Interval);
    fn on_end(&mut self, phase: &MeasuredPhase);

    fn on_warning(&mut self, text: &str, warnings: &WarningPrinter) {
        warnings.warn(text);
    }
}

/// Passes on only the intervals.
struct WarmUpListener<'a>(&'a mut dyn FnMut(&Interval));

impl PhaseListener for WarmUpListener<'_> {
    fn on_start(&mut self, _: &PhaseConfig) {}

    fn on_interval(&mut self, _: &PhaseConfig, interval: Interval) {
        (self.0)(&interval);
    }

    fn on_end(&mut self, _: &MeasuredPhase) {}
}

/// Runs phases on a set of open connections.
pub struct PhaseRunner {
    engine: Engine,
    config: EngineConfig,
    shards_reason: String,
    run_id: String,
    seed: u64,
    gate: Arc<Gate>,
    classes: Option<Arc<SeriesClasses>>,
    start_at: Option<SystemTime>,
    /// Number of phases started so far.
    phase_count: u32,
    open_gap: OpenGap,
    server_warnings: SharedWarnings,
    warnings: WarningPrinter,
    has_warned_about_clients: bool,
}

impl PhaseRunner {
    /// Opens the connections. `gate` checks the requests of untrusted plugins. `stop` cancels the attempt.
    pub fn connect(
        settings: &LoadSettings,
        phases: &[PreparedPhase],
        gate: Arc<Gate>,
        stop: &StopSignal,
    ) -> Result<Self, ExitError> {
        let LoadSettings {
            warnings,
            target,
            description,
            ..
        } = settings;
        let mut config = settings.config.clone();
        if let Some(connections) = own_connections(phases) {
            connections.configure(&mut config);
        }
        if target.tls.is_none() {
            // HTTP/2 is only negotiated in the TLS handshake.
            config.protocol = Protocol::Http1;
        }
        let (shards, shards_reason) = choose_shards(
            config.shards,
            config.conns,
            phases,
            settings.in_process_server,
        );
        check_instances(phases, shards)?;
        config.shards = Some(shards);
        config.conns = config.conns.max(shards);
        let mut engine = connect(target, &config, stop, description)?;
        if config.protocol == Protocol::Http2
            && engine
                .as_ref()
                .is_err_and(ConnectError::is_http2_unsupported)
        {
            print_message(format_args!(
                "{description} supports only HTTP/1.1, so each client uses its own connection"
            ));
            config.protocol = Protocol::Http1;
            engine = connect(target, &config, stop, description)?;
        }
        // Only an open connection reveals the server's stream limit, so `conns: auto` may have to reconnect.
        if let Ok(Some(max_streams)) = engine
            .as_ref()
            .map(|engine| engine.connections().max_streams)
            && let Some(conns) = max_auto_conns(phases, max_streams)
            && conns > config.conns
        {
            config.conns = conns;
            engine = connect(target, &config, stop, description)?;
        }
        let engine = engine
            .with_context(|| format!("cannot connect to {description}"))
            .or_exit(Exit::Target)?;
        let max_streams = engine.connections().max_streams;
        for phase in phases {
            let watches = HeldWatches::new(phase);
            let phase = PreparedPhase {
                config: watches.with_clients(config.conns, shards),
                ..phase.clone()
            };
            let stream_usage = max_streams
                .and_then(|streams| watch_stream_usage::warning(&phase, config.conns, streams));
            warnings.warn_all(watches.warnings(&phase.config).chain(stream_usage));
        }
        Ok(Self {
            engine,
            config,
            shards_reason,
            run_id: settings.run_id.clone(),
            seed: settings.seed,
            gate,
            classes: None,
            start_at: None,
            phase_count: 0,
            open_gap: OpenGap::default(),
            server_warnings: target.warnings.clone(),
            warnings: warnings.clone(),
            has_warned_about_clients: false,
        })
    }

    /// Records, for each series, the labels under which the API server reports its requests.
    pub fn set_classes(&mut self, classes: &Arc<SeriesClasses>) {
        self.classes = Some(Arc::clone(classes));
    }

    /// Starts the next phase at a wall-clock time, or immediately if that time has passed.
    pub fn set_start(&mut self, start_time: SystemTime) {
        self.start_at = Some(start_time);
    }

    /// If a warm-up is configured, sends the load of the first phase without reporting its measurements.
    pub fn warm_up(
        &mut self,
        phases: &[PreparedPhase],
        stop: &StopSignal,
        on_interval: &mut dyn FnMut(&Interval),
    ) {
        if let Some(first) = phases.first()
            && first.warm_up.is_some()
        {
            let config = PhaseConfig {
                // Generators name objects after their phase. With the same name, the first phase would find that its
                // objects already exist.
                name: match first.own_connections {
                    Some(_) => format!("{} warm-up", first.config.name),
                    None => "warm-up".to_owned(),
                },
                total: None,
                duration: first.warm_up,
                ..first.config.clone()
            };
            let warm_up = PreparedPhase {
                config,
                ..first.clone()
            };
            self.run_phase(&warm_up, stop, &mut WarmUpListener(on_interval));
        }
    }

    /// Runs the phases in order, and stops at the first phase that does not complete.
    pub fn run(
        &mut self,
        phases: &[PreparedPhase],
        stop: &StopSignal,
        listener: &mut dyn PhaseListener,
    ) -> Vec<MeasuredPhase> {
        // A gap in the warm-up is not measured.
        self.open_gap = OpenGap::default();
        let mut results = Vec::with_capacity(phases.len());
        for phase in phases {
            let result = self.run_phase(phase, stop, listener);
            let completed = result.report.is_completed();
            results.push(result);
            if !completed {
                break;
            }
        }
        results
    }

    fn run_phase(
        &mut self,
        phase: &PreparedPhase,
        stop: &StopSignal,
        listener: &mut dyn PhaseListener,
    ) -> MeasuredPhase {
        let watches = HeldWatches::new(phase);
        let shards = self.config.shards.unwrap_or(1);
        let phase_config = &self.with_seed(&watches.with_clients(self.config.conns, shards));
        let field_manager = field_managers::from_user_agent(self.config.user_agent.as_bytes());
        self.gate.load_objects().field_manager = Some(field_manager);
        let mut factory = generator_request_source::factory(
            phase.generators.clone(),
            PhaseContext {
                run_id: self.run_id.clone(),
                phase: phase_config.name.clone(),
                number: self.phase_count,
                seed: self.seed,
                deadline: self.config.deadline,
                gate: Arc::clone(&self.gate),
                sends_requests: true,
            },
        );
        if let Some(classes) = &self.classes {
            factory = request_labels::with_classification(factory, Arc::clone(classes));
        }
        self.phase_count += 1;
        listener.on_start(phase_config);
        let start_time = self.start_at.take();
        let throttling = ThrottlingMonitor::start();
        let mut shortage = ClientShortageDetector::default();
        let result =
            self.engine
                .run_at(start_time, phase_config, &factory, stop, &mut |interval| {
                    if !self.has_warned_about_clients
                        && let Some(warning) = shortage.on_interval(phase_config, &interval)
                    {
                        self.has_warned_about_clients = true;
                        listener.on_warning(
                            &format!("{}: {warning}", phase_config.name),
                            &self.warnings,
                        );
                    }
                    listener.on_interval(phase_config, interval);
                });
        for warning in result.server_messages.warnings.iter() {
            self.server_warnings.lock().insert(warning);
        }
        let health = self_check(
            &result,
            phase_config,
            self.config.tick,
            throttling.exhausted_quota(),
        );
        let mut settings = self.settings(phase_config, &result);
        if phase.own_connections.is_some() {
            settings.push((run_result::rates::CONCURRENT.to_owned(), true.to_string()));
        }
        let mut measured = MeasuredPhase::new(&result, &settings, &health);
        if let Some(finding) = watches.finding(&result) {
            measured.facts.record(ConditionKind::WatchesNotHeld);
            measured.findings.push(finding);
        }
        measured
            .report
            .metrics
            .extend(self.open_gap.advance(&result));
        listener.on_end(&measured);
        measured
    }

    /// Gives the Poisson arrivals of each phase their own seed. The run's seed occupies only the low 53 bits, so the
    /// reversed bits put the phase's number into the unused high bits.
    fn with_seed(&self, phase: &PhaseConfig) -> PhaseConfig {
        let mut phase = phase.clone();
        if let ArrivalProcess::Poisson { seed } = &mut phase.arrivals {
            *seed = self.seed ^ u64::from(self.phase_count).reverse_bits();
        }
        phase
    }

    /// Returns the settings of a phase, as the report lists them.
    fn settings(&self, phase: &PhaseConfig, result: &PhaseResult) -> Vec<(String, String)> {
        let config = &self.config;
        let format_time = |duration: Duration| {
            kperf_text::time(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
        };
        let content_type = ContentType::ALL
            .into_iter()
            .find(|candidate| candidate.accept() == config.accept);
        let mut settings = vec![
            (
                "rate",
                if result.is_replay {
                    "replay".to_owned()
                } else {
                    phase.pacing.peak_rate().to_string()
                },
            ),
            ("conns", config.conns.to_string()),
            ("clients", phase.clients.to_string()),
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
            ("max_retries", phase.max_retries.to_string()),
            ("max_backlog", config.max_backlog_for(phase).to_string()),
            (
                "deadline",
                config
                    .deadline
                    .map_or_else(|| "none".to_owned(), format_time),
            ),
            ("tick", format_time(config.tick)),
            ("pile_up", format_time(config.coalescing_window)),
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
        if let Some(total) = phase.total {
            settings.push(("total", total.to_string()));
        }
        if let Some(duration) = phase.duration {
            settings.push(("duration_ns", duration.as_nanos().to_string()));
        }
        if let Pacing::Staged(stages) = &phase.pacing {
            settings.push(("stages", stages.to_string()));
        }
        if matches!(phase.arrivals, ArrivalProcess::Poisson { .. }) {
            settings.push(("arrivals", arrivals_name(phase.arrivals).to_owned()));
        }
        if phase.growth != Growth::Fixed {
            let peak = result.concurrency();
            settings.push(("peak_clients", peak.clients.to_string()));
            settings.push(("peak_conns", peak.connections.to_string()));
        }
        if let Some(drain) = config.drain {
            settings.push(("drain", format_time(drain)));
        }
        settings
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect()
    }
}

/// Connects on a separate thread, so that the user can interrupt the wait for an unresponsive server. The outer
/// error is an interruption or a failure of that thread.
fn connect(
    target: &Target,
    config: &EngineConfig,
    stop: &StopSignal,
    description: &str,
) -> Result<Result<Engine, ConnectError>, ExitError> {
    const STOP_POLL_INTERVAL: Duration = Duration::from_millis(50);
    let (sender, receiver) = mpsc::channel();
    let (target, config) = (target.clone(), config.clone());
    std::thread::Builder::new()
        .name("connect".to_owned())
        .spawn(move || sender.send(Engine::connect(target, config)).ok())
        .context("cannot start the connection thread")
        .or_exit(Exit::Failure)?;
    loop {
        match receiver.recv_timeout(STOP_POLL_INTERVAL) {
            Ok(engine) => return Ok(engine),
            Err(RecvTimeoutError::Timeout) if !stop.is_stopped() => {}
            Err(RecvTimeoutError::Timeout) => {
                return Err(Exit::Interrupted.with_error(anyhow!(
                    "interrupted while connecting to {description}; nothing was sent"
                )));
            }
            Err(RecvTimeoutError::Disconnected) => {
                return Err(Exit::Failure.with_error(anyhow!(
                    "the thread that connects to {description} panicked"
                )));
            }
        }
    }
}
