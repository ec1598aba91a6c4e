//! Benchmarks kperf-host against similar tools and against an earlier build. `compare --help` lists the benchmarks.
//!
//!     cargo build --release --workspace && target/release/compare cost
//!
//! Costs are CPU time (user + system). Wall time is compared only between builds of kperf-host, because client and
//! server share the machine.

#![allow(
    clippy::print_stdout,
    reason = "the program prints its results to stdout"
)]

use std::{fs, path::PathBuf};

use anyhow::Context as _;
use clap::{Parser, Subcommand, ValueEnum};

mod audit_log_cost;
mod cause_accuracy;
mod closed_loop_throughput;
mod cold_start;
mod cpu_per_request;
mod cpu_profile;
mod cpu_vs_peers;
mod diagnosis_accuracy;
mod event_counter;
mod experiment_overhead;
mod fixed_cost;
mod flow_cost;
mod gate_accuracy;
mod idle_cpu;
mod kueue_accuracy;
mod memory_usage;
mod nginx_server;
mod object_cost;
mod paired_ratio;
mod pod_latency_accuracy;
mod process_measurement;
mod regression_accuracy;
mod replica_accuracy;
mod request_cost;
mod runner_group_overhead;
mod scalability;
mod scrape_overhead;
mod search_accuracy;
mod startup_and_latency;
mod table_accuracy;
mod threshold_accuracy;
mod tracking_overhead;

use event_counter::EventCounter;
use nginx_server::Server;

#[derive(Parser)]
struct Cli {
    /// The binary to measure.
    #[arg(long, default_value = "target/release/kperf-host")]
    kperf: PathBuf,
    /// An earlier build to compare with. `cost`, `throughput`, `idle`, `audit-log`, `start`, `fixed-cost`, `peers`, `objects` and `thresholds` measure both builds.
    #[arg(long)]
    before: Option<PathBuf>,
    #[command(subcommand)]
    benchmark: Benchmark,
}

/// The comparisons of `cost`.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum CostCases {
    /// kperf-host against other tools.
    Tools,
    /// The profile entries `request` and `steps` against `staleGet`.
    Entries,
}

#[derive(Subcommand)]
enum Benchmark {
    /// CPU time per request, compared with h2load, oha and a minimal hyper client, and between profile entries.
    Cost {
        /// Run only these comparisons.
        #[arg(long)]
        only: Option<CostCases>,
        /// Requests per run with small bodies. Runs with 64 KiB bodies send a fifth as many.
        #[arg(long, default_value_t = 200_000)]
        requests: u64,
        #[arg(long, default_value_t = 5)]
        rounds: usize,
        /// Do not count instructions and system calls.
        #[arg(long)]
        no_counts: bool,
        /// Also measure this build of the hyper client. host/engine/examples/hyper_client.rs has the build command.
        #[arg(long, value_name = "PROGRAM")]
        hyper: Option<PathBuf>,
        /// Also measure this build of host/engine/examples/minimal_client.rs, which makes only the system and TLS calls.
        #[arg(long, value_name = "PROGRAM")]
        minimal: Option<PathBuf>,
    },
    /// Throughput and CPU time of a closed loop, with and without coalescing (`--pile-up`).
    Throughput {
        /// Requests per run with small bodies.
        #[arg(long, default_value_t = 100_000)]
        requests: u64,
        #[arg(long, default_value_t = 15)]
        rounds: usize,
    },
    /// CPU time and memory of `top` and `validate` for a large audit log.
    AuditLog(audit_log_cost::Arguments),
    /// CPU usage and wake-ups of a load that is almost always idle.
    Idle {
        #[arg(long, default_value_t = 20)]
        seconds: u64,
    },
    /// CPU usage and send lag of a load, with and without 20 observed endpoints of 1 MB that are scraped every 5 s.
    Observe {
        /// Measured scrapes of each endpoint in each run.
        #[arg(long, default_value_t = 2)]
        scrapes: u32,
        #[arg(long, default_value_t = 5)]
        rounds: usize,
    },
    /// Time between the runs of an experiment, and its resident memory.
    ExperimentOverhead {
        /// Runs of each of the two variants.
        #[arg(long, default_value_t = 100)]
        repeat: usize,
    },
    /// Resident memory during a run without a rate limit.
    Memory {
        /// Run only the load of workflows.
        #[arg(long)]
        only_workflows: bool,
        #[arg(long, default_value_t = 60)]
        seconds: u64,
        /// Number of distinct URLs in the second run, which uses two threads.
        #[arg(long, default_value_t = 5000)]
        urls: u32,
    },
    /// Wall time of a single-request run with a warm plugin cache, and CPU time of commands with an empty cache.
    Start {
        /// Runs with a warm cache.
        #[arg(long, default_value_t = 11)]
        rounds: usize,
        /// Runs of each command with an empty cache.
        #[arg(long, default_value_t = 3)]
        cold_rounds: usize,
    },
    /// CPU time and memory of short runs, of 64 loads, and of a dry run of 1,000 variants.
    FixedCost {
        #[arg(long, default_value_t = 3)]
        rounds: usize,
    },
    /// Latency percentiles at a fixed rate, with and without coalescing (`--pile-up`) and kernel timestamps.
    PileUp {
        #[arg(long, default_value_t = 10_000)]
        rate: u64,
        #[arg(long, default_value_t = 10)]
        seconds: u64,
        /// Runs per configuration, interleaved. Medians are printed.
        #[arg(long, default_value_t = 3)]
        rounds: usize,
    },
    /// CPU time per watch event and memory per object of a benchmark that tracks virtual machine instances.
    Track {
        #[arg(long, default_value_t = 2000)]
        objects: u64,
        #[arg(long, default_value_t = 3)]
        rounds: usize,
    },
    /// CPU time per object and resident memory of a flow of ConfigMaps, against a simulator in another process.
    Flow {
        #[arg(long, default_value_t = 300)]
        rate: u64,
        #[arg(long, default_value_t = 600)]
        seconds: u64,
    },
    /// Accuracy of the latencies and of the capacity that operator benchmarks report for a real Kueue.
    Kueue(kueue_accuracy::Arguments),
    /// Accuracy of the cause that a search names for a slow controller, and the gain from its advice.
    Causes(cause_accuracy::Arguments),
    /// CPU time per request of typical loads against a real API server, compared with kperf (Go) and k6.
    #[command(alias = "kperf")]
    Peers(cpu_vs_peers::Arguments),
    /// CPU time and memory for creating and tracking pods, compared with kube-burner and ClusterLoader2.
    Objects(object_cost::Arguments),
    /// Pod latencies reported for a workload file, compared with the latencies that kubectl observes. Requires
    /// KUBECONFIG, as in `control-plane with --kwok-nodes 10 -- compare watch FILE`.
    Watch {
        file: PathBuf,
        /// Extra arguments for `run FILE`.
        #[arg(last = true)]
        more: Vec<String>,
    },
    /// Rates of false passes and false alarms of thresholds and gates, on an idle and on a busy machine.
    Thresholds(threshold_accuracy::Arguments),
    /// False positive and detection rates of `kperf-host compare`.
    Verdicts {
        /// Number of runs against each server.
        #[arg(long, default_value_t = 40)]
        runs: usize,
        /// Number of comparisons sampled from the runs.
        #[arg(long, default_value_t = 2000)]
        comparisons: usize,
    },
    /// False difference and detection rates of an experiment's table, and the time to tabulate 1,000 reports.
    Tables {
        #[arg(long, default_value_t = 1000)]
        experiments: u32,
    },
    /// Pass and failure rates of a gate that repeats until it has decided, and its repetitions.
    Gates(gate_accuracy::Arguments),
    /// Accuracy of `kperf-host search` against a server with a known capacity.
    Search {
        /// Capacity of the simulator, in requests per second.
        #[arg(long, default_value_t = 2000.0)]
        capacity: f64,
        /// Maximum variation of a request's service time, as a fraction.
        #[arg(long, default_value_t = 0.0)]
        noise: f64,
        /// Fraction of the time during which bursts of other work occupy the server's cores.
        #[arg(long, default_value_t = 0.0)]
        busy: f64,
        #[arg(long, default_value_t = 10)]
        runs: u32,
    },
    /// Accuracy of the causes that incidents and `search` name, with faults planted on a real control plane.
    Diagnosis(diagnosis_accuracy::Arguments),
    /// Accuracy of the capacity, CPU time, diagnosis and failures on three real API servers behind HAProxy.
    Replicas(replica_accuracy::Arguments),
    /// CPU profile by subsystem, sampled with `perf`.
    Profile {
        #[arg(long, default_value_t = 200_000)]
        requests: u64,
        /// Also profile against a real API server.
        #[arg(long)]
        real: bool,
    },
    /// CPU time and memory at 1, 10 and 100 times the base size, for each scalable workload.
    Scale {
        /// Run only the workloads whose name contains this text.
        #[arg(default_value = "")]
        only: String,
    },
    /// Overhead of runner groups on a real API server and on the launcher. The runners are simulated.
    Runners {
        #[arg(default_values_t = [10, 100, 1000])]
        counts: Vec<u32>,
    },
}

fn main() -> anyhow::Result<()> {
    let cli = Cli::parse();
    let kperf = fs::canonicalize(&cli.kperf).with_context(|| {
        format!(
            "{} not found; run `cargo build --release` first",
            cli.kperf.display()
        )
    })?;
    let before = cli.before.map(std::path::absolute).transpose()?;
    let before = before.as_deref().map(|path| ("kperf-host before", path));
    let builds = Vec::from_iter(before.into_iter().chain([("kperf-host", kperf.as_path())]));
    match cli.benchmark {
        Benchmark::Cost {
            only,
            requests,
            rounds,
            no_counts,
            hyper,
            minimal,
        } => {
            let server = Server::start()?;
            if only != Some(CostCases::Entries) {
                let counters = if no_counts {
                    Vec::new()
                } else {
                    EventCounter::available()
                };
                let reference_clients: Vec<_> = [("hyper", &hyper), ("minimal client", &minimal)]
                    .into_iter()
                    .filter_map(|(name, program)| Some((name, program.as_deref()?)))
                    .collect();
                cpu_per_request::cost(
                    &builds,
                    &reference_clients,
                    &counters,
                    &server,
                    requests,
                    rounds,
                )?;
            }
            if only != Some(CostCases::Tools) {
                request_cost::request_cost(&kperf, &server, requests, rounds)?;
            }
            Ok(())
        }
        Benchmark::Throughput { requests, rounds } => {
            closed_loop_throughput::throughput(&builds, &Server::start()?, requests, rounds)
        }
        Benchmark::AuditLog(arguments) => audit_log_cost::measure(&builds, &arguments),
        Benchmark::Idle { seconds } => idle_cpu::idle(&builds, seconds),
        Benchmark::ExperimentOverhead { repeat } => experiment_overhead::measure(&kperf, repeat),
        Benchmark::Observe { scrapes, rounds } => scrape_overhead::observe(&kperf, scrapes, rounds),
        Benchmark::Memory {
            only_workflows: true,
            seconds,
            ..
        } => memory_usage::workflow_memory(&kperf, &Server::start()?, seconds),
        Benchmark::Memory { seconds, urls, .. } => {
            memory_usage::memory(&kperf, &Server::start()?, seconds, urls)
        }
        Benchmark::Start {
            rounds,
            cold_rounds,
        } => {
            startup_and_latency::start(&builds, &Server::start()?, rounds)?;
            cold_start::cold_start(&builds, cold_rounds)
        }
        Benchmark::FixedCost { rounds } => fixed_cost::measure(&builds, rounds),
        Benchmark::PileUp {
            rate,
            seconds,
            rounds,
        } => startup_and_latency::pile_up(&kperf, &Server::start()?, rate, seconds, rounds),
        Benchmark::Track { objects, rounds } => tracking_overhead::track(&kperf, objects, rounds),
        Benchmark::Flow { rate, seconds } => flow_cost::measure(&kperf, rate, seconds),
        Benchmark::Kueue(arguments) => kueue_accuracy::measure(&kperf, &arguments),
        Benchmark::Causes(arguments) => cause_accuracy::measure(&kperf, &arguments),
        Benchmark::Peers(arguments) => cpu_vs_peers::peers(&builds, &arguments),
        Benchmark::Objects(arguments) => object_cost::measure(&builds, &arguments),
        Benchmark::Watch { file, more } => pod_latency_accuracy::watch(&kperf, &file, &more),
        Benchmark::Thresholds(arguments) => {
            threshold_accuracy::measure(&builds, &arguments);
            Ok(())
        }
        Benchmark::Verdicts { runs, comparisons } => {
            regression_accuracy::verdicts(&kperf, runs, comparisons)
        }
        Benchmark::Gates(arguments) => gate_accuracy::measure(&kperf, &arguments),
        Benchmark::Tables { experiments } => table_accuracy::tables(&kperf, experiments),
        Benchmark::Search {
            capacity,
            noise,
            busy,
            runs,
        } => {
            let server = search_accuracy::ServerModel {
                capacity,
                noise,
                busy,
            };
            search_accuracy::search(&kperf, &server, runs)
        }
        Benchmark::Diagnosis(arguments) => diagnosis_accuracy::diagnosis(&kperf, &arguments),
        Benchmark::Replicas(arguments) => replica_accuracy::measure(&kperf, &arguments),
        Benchmark::Profile { requests, real } => {
            cpu_profile::profile(&kperf, &Server::start()?, requests, real)
        }
        Benchmark::Scale { only } => scalability::scale(&kperf, &Server::start()?, &only),
        Benchmark::Runners { counts } => runner_group_overhead::runners(&kperf, &counts),
    }
}
