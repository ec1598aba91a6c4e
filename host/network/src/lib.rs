//! Native side of the network benchmarks. Plugins describe tools such as iperf3; this crate pairs workers, runs the
//! tools' commands with time and output limits, and records the results.
//!
//! The [`orchestrator`] waits for workers, pairs them, and assigns tasks one at a time over gRPC with mutual TLS. A
//! [`worker`] runs only the commands that its [`AllowList`] permits. [`local_run`] runs both on one machine. Each task ends
//! in one of four states ([`TaskState`]). The run always terminates and completed measurements are on disk, even if a
//! tool, a worker or the orchestrator fails.

// Makes the build fail early if the WebAssembly target cannot be installed.
use kperf_toolchain as _;

mod benchmark_tool;
mod command_allow_list;
mod error;
mod finished_run;
mod grpc_service;
pub mod local_run;
pub mod machine_identity;
pub mod orchestrator;
mod path_tolerance;
mod proto;
mod proto_convert;
mod results_file;
mod run_from_results;
mod task;
mod task_journal;
mod task_order;
mod tls_certificates;
mod tool_process;
mod tool_server;
pub mod worker;
mod worker_pairs;
mod worker_registry;

pub use benchmark_tool::{Command, Output, Plan, Port, Reading, Tool, ToolError};
pub use command_allow_list::{ALLOWED_PROGRAMS, AllowList};
pub use error::NetworkError;
pub use finished_run::{NetworkRun, RunEnd, StoredCriteria, Summary};
pub use path_tolerance::{Tolerance, ToleranceCheck, ToleranceError, ToleranceOutcome};
pub use results_file::{
    RESULTS_FILE, ResultsFile, Task, TaskEndpoint, TaskOptions, TaskResult, Vm,
};
pub use task::{TaskKey, TaskRecord, TaskState};
pub use task_journal::JOURNAL_FILE;
pub use task_order::{Address, Combination, WorkerInfo, matrix, schedule_tasks, variant_name};
pub use tls_certificates::RunCertificates;
pub use worker_pairs::{Placement, Selection};
