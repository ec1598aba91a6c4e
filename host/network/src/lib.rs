//! Native side of the network benchmarks. Plugins describe tools such as iperf3; this crate pairs workers, runs the
//! tools' commands with time and output limits, and records the results.
//!
//! The [`orchestrator`] waits for workers, pairs them, and assigns tasks one at a time over gRPC with mutual TLS. A
//! [`worker`] runs only the commands that its [`AllowList`] permits. [`local`] runs both on one machine. Each task ends
//! in one of four states ([`TaskState`]). The run always terminates and completed measurements are on disk, even if a
//! tool, a worker or the orchestrator fails.

mod allow_list;
mod benchmark_tool;
mod error;
mod grpc;
mod journal;
pub mod local;
pub mod machine_identity;
pub mod orchestrator;
mod path_comparison;
mod process;
mod proto;
mod proto_convert;
mod results;
mod run;
mod run_from_results;
mod schedule;
mod task;
mod tls;
mod tool_server;
pub mod worker;
mod worker_pairs;
mod worker_registry;

pub use allow_list::{ALLOWED_PROGRAMS, AllowList};
pub use benchmark_tool::{Command, Output, Plan, Port, Reading, Tool, ToolError};
pub use error::NetworkError;
pub use journal::JOURNAL_FILE;
pub use path_comparison::{Tolerance, ToleranceCheck, ToleranceError, ToleranceOutcome};
pub use results::{RESULTS_FILE, ResultsFile, Task, TaskEndpoint, TaskOptions, TaskResult, Vm};
pub use run::{NetworkRun, RunEnd, Summary};
pub use schedule::{Address, Combination, WorkerInfo, matrix, schedule_tasks, variant_name};
pub use task::{TaskKey, TaskRecord, TaskState};
pub use tls::RunCertificates;
pub use worker_pairs::{Placement, Selection};
