//! Starts a disposable Kubernetes control plane on loopback, and other programs that must not outlive the command.
//!
//! [`Programs`] finds the binaries. [`ControlPlane`] gives them a [`StateDirectory`], certificates and [`Port`]s, starts
//! each as a [`Process`] in one [`ProcessGroup`], and waits until they are ready. All calls block.

mod audit;
mod certificates;
mod component;
mod component_flags;
mod config;
mod connection;
mod control_plane;
mod layout;
mod port;
mod process;
mod process_group;
mod programs;
mod readiness;
mod state_directory;
mod virtual_nodes;

pub use audit::AuditedUsers;
pub use certificates::{CertificateAuthority, Identity};
pub use component::Component;
pub use component_flags::is_reserved_flag;
pub use config::{Config, EtcdProxy};
pub use connection::{CONTEXT, Connection, Credentials, Response};
pub use control_plane::{ComponentInfo, ControlPlane};
pub use port::Port;
pub use process::Process;
pub use process_group::ProcessGroup;
pub use programs::{ASSETS_VARIABLE, Programs, find_executable};
pub use state_directory::{StateDirectory, write_private};
pub use virtual_nodes::node_name;
