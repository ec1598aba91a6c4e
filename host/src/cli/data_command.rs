//! `kperf-host data`: manages data sets of test objects, with kperf's object names and flags.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use kperf_cluster::provisioning::dataset::{DataKind, DataSpec};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_run::{Invocation, output::live_progress::LiveView};

use crate::cli::{TargetArgs, table::ListFormat};

mod datasets;

pub fn run(
    command: DataCommand,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    match command {
        DataCommand::Configmap(args) => run_for_kind(DataKind::ConfigMap, args, invocation, live),
        DataCommand::Daemonset(args) => run_for_kind(DataKind::DaemonSet, args, invocation, live),
        DataCommand::Secret(args) => run_for_kind(DataKind::Secret, args, invocation, live),
        DataCommand::Pod(args) => run_for_kind(DataKind::Pod, args, invocation, live),
        DataCommand::Event(args) => run_for_kind(DataKind::Event, args, invocation, live),
    }
}

fn run_for_kind<A: Args + KindFlags>(
    kind: DataKind,
    args: KindArgs<A>,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let (kubeconfig, namespace) = (args.kubeconfig, args.namespace);
    match args.command {
        SetCommand::Add(mut args) => {
            args.target
                .set_default_kubeconfig(kubeconfig)
                .or_exit(Exit::Usage)?;
            let mut spec = DataSpec {
                namespace,
                ..DataSpec::new(kind, args.name)
            };
            args.set.apply(&mut spec);
            let (qps, burst) = match kind {
                DataKind::Event => (100.0, 200),
                _ => (30.0, 10),
            };
            let rate_limit = (args.qps.unwrap_or(qps), args.burst.unwrap_or(burst));
            datasets::add(&spec, rate_limit, &args.target, invocation, live)
        }
        SetCommand::Delete(mut args) => {
            args.target
                .set_default_kubeconfig(kubeconfig)
                .or_exit(Exit::Usage)?;
            datasets::delete(kind, &namespace, &args, invocation, live)
        }
        SetCommand::List(mut args) => {
            args.target
                .set_default_kubeconfig(kubeconfig)
                .or_exit(Exit::Usage)?;
            datasets::list(kind, &namespace, &args, invocation)
        }
    }
}

#[derive(Debug, Subcommand)]
#[command(mut_subcommands = add_examples)]
pub enum DataCommand {
    /// Manage sets of ConfigMaps named runkperf-cm-NAME-<i>.
    #[command(visible_alias = "cm")]
    Configmap(KindArgs<PayloadArgs>),
    /// Manage sets of DaemonSets for virtual nodes, named NAME-<i>.
    #[command(visible_alias = "ds")]
    Daemonset(KindArgs<CountArgs>),
    /// Manage sets of Secrets named runkperf-secret-NAME-<i>.
    Secret(KindArgs<PayloadArgs>),
    /// Manage sets of Pods for virtual nodes, named runkperf-pod-NAME-<i>.
    ///
    /// Without virtual nodes, the pods stay pending but are still stored.
    Pod(KindArgs<PodArgs>),
    /// Manage sets of Events named runkperf-event-NAME-<i>.
    ///
    /// The API server expires events after their TTL.
    Event(KindArgs<EventArgs>),
}

/// Adds examples to the subcommands of one kind of object. All kinds share the definitions of these subcommands.
fn add_examples(kind: clap::Command) -> clap::Command {
    let name = kind.get_name().to_owned();
    kind.mut_subcommands(|command| {
        command.after_long_help(format!(
            "Examples:
  kperf-host data {name} add example --namespace perf
  kperf-host data {name} list --namespace perf
  kperf-host data {name} delete example --namespace perf"
        ))
    })
}

#[derive(Debug, Args)]
pub struct KindArgs<A: Args> {
    /// Path to the kubeconfig file; accepted here for compatibility with kperf.
    #[arg(long, value_name = "FILE", hide = true)]
    pub kubeconfig: Option<PathBuf>,
    /// Namespace of the objects.
    ///
    /// The namespace is created if it does not exist.
    #[arg(
        long,
        short,
        value_name = "NAME",
        default_value = "default",
        global = true
    )]
    pub namespace: String,
    #[command(subcommand)]
    pub command: SetCommand<A>,
}

#[derive(Debug, Subcommand)]
pub enum SetCommand<A: Args> {
    /// Create a set.
    ///
    /// Existing objects of the set are updated to the same content. Pods cannot be updated: delete their set first.
    Add(Box<AddArgs<A>>),
    /// Delete a set but not its namespace.
    ///
    /// Objects are matched by name, even if a PUT removed their labels.
    #[command(visible_alias = "del")]
    Delete(DeleteArgs),
    /// List sets.
    List(ListArgs),
}

#[derive(Debug, Args)]
pub struct AddArgs<A: Args> {
    /// Name of the set.
    pub name: String,
    #[command(flatten)]
    pub set: A,
    /// Objects to create per second [default: 30; 100 for events].
    ///
    /// 0 = unlimited.
    #[arg(long, aliases = ["rate", "rps"], value_name = "PER_SECOND", allow_negative_numbers = true, value_parser = super::parse_rate)]
    pub qps: Option<f64>,
    /// Burst size [default: 10; 200 for events].
    ///
    /// This many objects may be created at once at the start.
    #[arg(long, value_name = "N")]
    pub burst: Option<u32>,
    #[command(flatten)]
    pub target: TargetArgs,
}

/// Flags for sets of ConfigMaps, Secrets and Pods.
#[derive(Debug, Args)]
pub struct PayloadArgs {
    /// Payload size of each object, in bytes.
    #[arg(long, value_name = "BYTES", default_value_t = 100)]
    pub size: u64,
    /// Number of objects that are created concurrently.
    ///
    /// The objects of a group share an ownerID.
    #[arg(long, value_name = "N", default_value_t = 30)]
    pub group_size: u64,
    /// Number of objects to create.
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub total: u64,
}

/// Flags for sets of Pods.
#[derive(Debug, Args)]
pub struct PodArgs {
    #[command(flatten)]
    pub payload: PayloadArgs,
    /// Leave the pods unscheduled, without putting load on the scheduler.
    #[arg(long)]
    pub unscheduled: bool,
}

/// Flags for sets of DaemonSets.
#[derive(Debug, Args)]
pub struct CountArgs {
    /// Number of DaemonSets to create.
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub count: u64,
}

/// Flags for sets of Events.
#[derive(Debug, Args)]
pub struct EventArgs {
    /// Message size of each event, in bytes.
    #[arg(long, value_name = "BYTES", default_value_t = 5000)]
    pub size: u64,
    /// Number of events that are created concurrently.
    ///
    /// The events of a group share an ownerID.
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub group_size: u64,
    /// Number of events to create.
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub total: u64,
    /// The events' `reason` field.
    #[arg(long, value_name = "WORD", default_value = "KperfGenerated")]
    pub reason: String,
    /// Event type: Normal or Warning.
    #[arg(long = "type", value_name = "TYPE", default_value = "Normal")]
    pub event_type: String,
    /// Object that the events refer to.
    ///
    /// The object is in the same namespace as the events.
    #[arg(long, value_name = "KIND/NAME", default_value = "Pod/fake-pod", value_parser = parse_kind_and_name)]
    pub involved_object: (String, String),
}

#[derive(Debug, Args)]
pub struct DeleteArgs {
    /// Names of the sets to delete.
    #[arg(required = true, value_name = "NAME")]
    pub names: Vec<String>,
    /// Objects to delete per second, 0 = unlimited.
    #[arg(long, aliases = ["rate", "rps"], value_name = "PER_SECOND", default_value_t = 0.0, allow_negative_numbers = true, value_parser = super::parse_rate)]
    pub qps: f64,
    /// Burst size.
    ///
    /// This many objects may be deleted at once at the start.
    #[arg(long, value_name = "N", default_value_t = 50)]
    pub burst: u32,
    #[command(flatten)]
    pub target: TargetArgs,
}

#[derive(Debug, Args)]
pub struct ListArgs {
    /// Names of the sets to list [default: all].
    #[arg(value_name = "NAME")]
    pub names: Vec<String>,
    /// Output format.
    #[arg(long, short, value_name = "FORMAT", default_value = "table")]
    pub output: ListFormat,
    #[command(flatten)]
    pub target: TargetArgs,
}

/// Kind-specific flags that fill in a [`DataSpec`].
trait KindFlags {
    fn apply(self, spec: &mut DataSpec);
}

impl KindFlags for PayloadArgs {
    fn apply(self, spec: &mut DataSpec) {
        spec.size = self.size;
        spec.group_size = self.group_size;
        spec.total = self.total;
    }
}

impl KindFlags for PodArgs {
    fn apply(self, spec: &mut DataSpec) {
        self.payload.apply(spec);
        spec.is_unscheduled = self.unscheduled;
    }
}

impl KindFlags for CountArgs {
    fn apply(self, spec: &mut DataSpec) {
        spec.total = self.count;
    }
}

impl KindFlags for EventArgs {
    fn apply(self, spec: &mut DataSpec) {
        spec.size = self.size;
        spec.group_size = self.group_size;
        spec.total = self.total;
        spec.reason = self.reason;
        spec.event_type = self.event_type;
        spec.involved_object = self.involved_object;
    }
}

fn parse_kind_and_name(text: &str) -> Result<(String, String), String> {
    match text.split_once('/') {
        Some((kind, name)) if !kind.is_empty() && !name.is_empty() => {
            Ok((kind.to_owned(), name.to_owned()))
        }
        _ => Err("expected KIND/NAME, for example Pod/fake-pod".to_owned()),
    }
}
