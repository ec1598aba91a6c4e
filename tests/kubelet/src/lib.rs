//! A minimal kubelet for tests. It registers nodes with a real control plane and runs the containers of their pods as
//! local processes.
//!
//! `pod_watch` streams the pods of all nodes, and `kubelet` starts a thread for each pod. `pod` drives the pod's
//! lifecycle using `volumes` (files), `container_env` (variables) and `container` (processes), and reports it to the
//! API server through `status`. `node` registers the nodes and renews their leases.
//!
//! ```no_run
//! use kperf_control_plane::{Component, ControlPlane, Options};
//! use kperf_kubelet::{Kubelet, Nodes};
//!
//! let options = Options::api_server()
//!     .with(Component::ControllerManager)
//!     .with(Component::Scheduler)
//!     .dedicated();
//! let Some(plane) = ControlPlane::start_or_skip(options)? else {
//!     return Ok(());
//! };
//! let kubelet = Kubelet::start(&plane, Nodes::new(2).label("node-lifecycle", "on-demand"))?;
//! println!("{}", kubelet.log("default", "hello", "app")?);
//! # anyhow::Ok(())
//! ```
//!
//! Images are ignored: every container needs a `command`, and [`Nodes::program`] maps a command name to a local binary.
//! As on a real node, an image from a registry under `.invalid` fails to pull. Do not run kwok in the same cluster,
//! because it acts as the kubelet of every node.
//!
//! # Differences from real containers
//!
//! Processes see the host's files, DNS and users. Whatever a container would find at a fixed location is therefore
//! provided in another way:
//!
//! | in a container | in this kubelet |
//! | --- | --- |
//! | a volume at its `mountPath` | a directory elsewhere; its path replaces the `mountPath` wherever that appears as a whole path or a path prefix in the command, arguments, variables or working directory (`/etc/app`, `--tls=/etc/app/tls.crt`, `sh -c "cat /etc/app/x"`) |
//! | the service account token in `/var/run/secrets` | handled like any volume, and also provided as a kubeconfig in `KUBECONFIG`, unless the container sets that variable |
//! | cluster DNS | `NAME.NAMESPACE.svc` (with or without `.cluster.local`) of a Service with a selector is replaced with the IP of a running pod, or with the pod's own IP if the Service selects it; the container starts once there is such a pod |
//! | a pod IP | a unique loopback address, 127.0.x.y; a process that listens on 0.0.0.0 listens on the IPs of all pods |
//! | Service IPs | unreachable; Service names resolve directly to a pod |
//! | root file system, user, capabilities, limits, probes, hooks | not supported; a container is ready as soon as it runs |
//!
//! Logs are files that outlive their pods (see [`Kubelet::log`]). They are not available through the API server.

mod container;
mod container_env;
mod ip_allocation;
mod kube_api;
mod kubelet;
mod node;
mod path_rewriting;
mod pod;
mod pod_watch;
mod service_dns;
mod status;
mod volumes;

pub use kubelet::Kubelet;
pub use node::Nodes;
