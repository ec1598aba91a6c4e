//! Conformance cases for the Kubernetes API behaviour that the project relies on. The same cases run against the
//! simulator and a real kube-apiserver, so that the simulator cannot diverge unnoticed.
//!
//! `cases` holds the cases, grouped by topic. `api_client` sends requests and checks responses. Each case has its own
//! `namespace`, which `cleanup` deletes. `case_runner` starts either server, runs the cases and reports the results.
//!
//! The real server is the reference: every case must pass there. A different response from the simulator is either a
//! simulator bug or a known limitation, which is declared on the case and listed in [`kperf_sim::limitations::ALL`].

mod api_client;
mod case;
mod case_runner;
mod cases;
mod cleanup;
mod namespace;
mod watch_stream;

pub use case_runner::{run_on_real_server, run_on_simulator};
