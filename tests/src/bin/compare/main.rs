//! Measures kperf-host beside its peers, and beside an earlier build of itself. `compare --help` lists the questions.
//!
//!     cargo build --release --workspace && target/release/compare cost
//!
//! Costs are CPU time (user + system). Wall time is not compared, as client and server share the machine.

#![allow(clippy::print_stdout, reason = "what it prints is what it is for")]

use std::{fs, path::PathBuf};

use anyhow::Context as _;
use clap::{Parser, Subcommand};

mod cost;
mod kperf;
mod measure;
mod memory;
mod profile;
mod runners;
mod scale;
mod search;
mod server;
mod steady;
mod track;
mod verdicts;
mod watch;

use server::Server;

#[derive(Parser)]
struct Arguments {
    /// The binary to measure.
    #[arg(long, default_value = "target/release/kperf-host")]
    kperf: PathBuf,
    /// An earlier build, which `cost` and `kperf` run in turns with it.
    #[arg(long)]
    before: Option<PathBuf>,
    #[command(subcommand)]
    question: Question,
}

#[derive(Subcommand)]
enum Question {
    /// CPU per request beside h2load and oha.
    Cost {
        /// Requests per run with small bodies; a fifth of it with 64 KiB ones.
        #[arg(long, default_value_t = 200_000)]
        requests: u64,
        #[arg(long, default_value_t = 5)]
        rounds: usize,
    },
    /// Resident memory over a run at full speed.
    Memory {
        #[arg(long, default_value_t = 60)]
        seconds: u64,
        /// Different URLs of the second run, which two threads send.
        #[arg(long, default_value_t = 5000)]
        urls: u32,
    },
    /// Wall time of a run of one request, process start to end, warm.
    Start {
        #[arg(long, default_value_t = 11)]
        rounds: usize,
    },
    /// Percentiles with pile-up and kernel stamps on and off at a fixed rate.
    PileUp {
        #[arg(long, default_value_t = 10_000)]
        rate: u64,
        #[arg(long, default_value_t = 10)]
        seconds: u64,
        /// Runs of each kind, in turns; medians are printed.
        #[arg(long, default_value_t = 3)]
        rounds: usize,
    },
    /// CPU per event and memory per object of a benchmark that follows virtual machine instances.
    Track {
        #[arg(long, default_value_t = 2000)]
        objects: u64,
        #[arg(long, default_value_t = 3)]
        rounds: usize,
    },
    /// CPU per request beside kperf (Go, v0.3.5 or later), with the same profile against a real API server.
    Kperf {
        /// Its program: `go install github.com/Azure/kperf/cmd/kperf@v0.3.5`.
        program: PathBuf,
        #[arg(long, default_value_t = 5)]
        rounds: usize,
    },
    /// Times of pods in the report of a workload file, beside those that kubectl sees. Needs KUBECONFIG, as in
    /// `control-plane with --kwok-nodes 10 -- compare watch FILE`.
    Watch {
        file: PathBuf,
        /// More for `run FILE`.
        #[arg(last = true)]
        more: Vec<String>,
    },
    /// How often `kperf-host compare` is wrong.
    Verdicts {
        /// Runs against each server.
        #[arg(long, default_value_t = 40)]
        runs: usize,
        /// Comparisons drawn from them.
        #[arg(long, default_value_t = 2000)]
        comparisons: usize,
    },
    /// How near `kperf-host search` comes to a capacity that is known.
    Search {
        /// Of the simulator, in requests a second.
        #[arg(long, default_value_t = 2000.0)]
        capacity: f64,
        /// By which share the time of a request differs at most.
        #[arg(long, default_value_t = 0.0)]
        noise: f64,
        /// Which share of the time other work takes the server's cores, in bursts.
        #[arg(long, default_value_t = 0.0)]
        busy: f64,
        #[arg(long, default_value_t = 10)]
        runs: u32,
    },
    /// Where the cycles go: a sampling profile by part, by `perf`.
    Profile {
        #[arg(long, default_value_t = 200_000)]
        requests: u64,
        /// Also against a real API server.
        #[arg(long)]
        real: bool,
    },
    /// CPU and memory at 1, 10 and 100 times the size, for each kind of work that can grow.
    Scale {
        /// Only the work with this word in its name.
        #[arg(default_value = "")]
        only: String,
    },
    /// What runner groups cost a real API server and the launcher. The runners are simulated.
    Runners {
        #[arg(default_values_t = [10, 100, 1000])]
        counts: Vec<u32>,
    },
}

fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    let kperf = fs::canonicalize(&arguments.kperf).with_context(|| {
        format!(
            "{} is not there; run `cargo build --release` first",
            arguments.kperf.display()
        )
    })?;
    let before = arguments
        .before
        .as_deref()
        .map(|path| ("kperf-host before", path));
    let ours = Vec::from_iter(before.into_iter().chain([("kperf-host", kperf.as_path())]));
    match arguments.question {
        Question::Cost { requests, rounds } => {
            cost::cost(&ours, &Server::start()?, requests, rounds)
        }
        Question::Memory { seconds, urls } => {
            memory::memory(&kperf, &Server::start()?, seconds, urls)
        }
        Question::Start { rounds } => steady::start(&kperf, &Server::start()?, rounds),
        Question::PileUp {
            rate,
            seconds,
            rounds,
        } => steady::pile_up(&kperf, &Server::start()?, rate, seconds, rounds),
        Question::Track { objects, rounds } => track::track(&kperf, objects, rounds),
        Question::Kperf { program, rounds } => kperf::kperf(&ours, &program, rounds),
        Question::Watch { file, more } => watch::watch(&kperf, &file, &more),
        Question::Verdicts { runs, comparisons } => verdicts::verdicts(&kperf, runs, comparisons),
        Question::Search {
            capacity,
            noise,
            busy,
            runs,
        } => {
            let server = search::Server {
                capacity,
                noise,
                busy,
            };
            search::search(&kperf, &server, runs)
        }
        Question::Profile { requests, real } => {
            profile::profile(&kperf, &Server::start()?, requests, real)
        }
        Question::Scale { only } => scale::scale(&kperf, &Server::start()?, &only),
        Question::Runners { counts } => runners::runners(&kperf, &counts),
    }
}
