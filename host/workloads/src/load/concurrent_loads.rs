//! Runs the loads of a profile concurrently, each on its own connections and thread. The `specs` of a profile are the
//! phases of a single load.

use std::{
    panic::resume_unwind,
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError, Sender},
    },
    time::Duration,
};

use kperf_cluster::access::authorization_gate::Gate;
use kperf_engine::{StopSignal, config::PhaseConfig, phase_result::Interval};
use kperf_process::{exit_code::ExitError, terminal::warnings::WarningPrinter};
use kperf_results::report_builder::MeasuredPhase;

use super::phases::{LoadSettings, PhaseListener, PhaseRunner, PreparedPhase, split_into_loads};

const STOP_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Loads whose connections are open.
#[derive(Default)]
pub struct ConcurrentLoads(Vec<(PhaseRunner, Vec<PreparedPhase>)>);

impl ConcurrentLoads {
    /// Opens the connections of all loads, so that the loads can start together.
    pub fn connect(
        settings: &LoadSettings,
        phases: &[PreparedPhase],
        gate: &Arc<Gate>,
        stop: &StopSignal,
    ) -> Result<Self, ExitError> {
        let loads = split_into_loads(phases).zip(0..).map(|(phases, index)| {
            let runner =
                PhaseRunner::connect(&settings.for_load(index), phases, Arc::clone(gate), stop)?;
            Ok((runner, phases.to_vec()))
        });
        loads.collect::<Result<_, _>>().map(Self)
    }

    pub fn runners(&mut self) -> impl Iterator<Item = &mut PhaseRunner> {
        self.0.iter_mut().map(|(runner, _)| runner)
    }

    pub fn warm_up(&mut self, stop: &StopSignal) {
        std::thread::scope(|scope| {
            for (runner, phases) in &mut self.0 {
                scope.spawn(|| runner.warm_up(phases, stop, &mut |_| {}));
            }
        });
    }

    /// Returns the phases in the order of the profile. A load that does not complete stops the other loads.
    pub fn run(
        &mut self,
        stop: &StopSignal,
        listener: &mut dyn PhaseListener,
    ) -> Vec<MeasuredPhase> {
        if let [(runner, phases)] = self.0.as_mut_slice() {
            return runner.run(phases, stop, listener);
        }
        // A failed load must not set `stop`, which would also cancel the final scrape.
        let stop_loads = &StopSignal::new();
        stop_loads.follow(stop);
        std::thread::scope(|scope| {
            let (sender, events) = mpsc::channel();
            let mut threads = Vec::new();
            for (runner, phases) in &mut self.0 {
                let mut sender = sender.clone();
                threads.push(scope.spawn(move || runner.run(phases, stop_loads, &mut sender)));
            }
            drop(sender);
            loop {
                match events.recv_timeout(STOP_POLL_INTERVAL) {
                    Ok(Event::Start(phase)) => listener.on_start(&phase),
                    Ok(Event::Interval(phase, interval)) => listener.on_interval(&phase, interval),
                    Ok(Event::Warning(text, warnings)) => listener.on_warning(&text, &warnings),
                    Ok(Event::End(phase)) => {
                        if !phase.report.is_completed() {
                            stop_loads.stop();
                        }
                        listener.on_end(&phase);
                    }
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => break,
                }
                stop_loads.follow(stop);
            }
            threads
                .into_iter()
                .flat_map(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
                .collect()
        })
    }
}

/// A call of a [`PhaseListener`] from the thread of a load.
#[expect(clippy::large_enum_variant, reason = "most events are intervals")]
enum Event {
    Start(PhaseConfig),
    Interval(PhaseConfig, Interval),
    Warning(String, WarningPrinter),
    End(Box<MeasuredPhase>),
}

impl PhaseListener for Sender<Event> {
    fn on_start(&mut self, phase: &PhaseConfig) {
        self.send(Event::Start(phase.clone())).ok();
    }

    fn on_interval(&mut self, phase: &PhaseConfig, interval: Interval) {
        self.send(Event::Interval(phase.clone(), interval)).ok();
    }

    fn on_warning(&mut self, text: &str, warnings: &WarningPrinter) {
        self.send(Event::Warning(text.to_owned(), warnings.clone()))
            .ok();
    }

    fn on_end(&mut self, phase: &MeasuredPhase) {
        self.send(Event::End(Box::new(phase.clone()))).ok();
    }
}
