//! Faults to inject into a real control plane. They share no code with kperf-host, listen only on loopback, and are
//! removed on drop.

mod admission_policy;
mod admission_webhook;
mod background_loops;
mod cpu_quota;
mod created_object;
mod filter_webhook;
mod priority_level;
mod slowdown;
mod tcp_proxy;
pub mod tcp_server;

pub use admission_policy::ExpensivePolicy;
pub use admission_webhook::{AdmissionWebhook, WebhookKind};
pub use background_loops::BackgroundLoops;
pub use cpu_quota::{CgroupUnavailable, CpuQuota};
pub use filter_webhook::{Filter, FilterWebhook};
pub use priority_level::SmallPriorityLevel;
pub use slowdown::{Delay, DelayTotals, Slowdown};
pub use tcp_proxy::TcpProxy;
