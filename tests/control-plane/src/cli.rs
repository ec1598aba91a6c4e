//! The `control-plane` command, which starts a control plane for manual testing.

#![allow(
    clippy::print_stdout,
    reason = "the command reports to the user on stdout"
)]

use std::{
    fs,
    path::PathBuf,
    process::{self, ExitCode},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, bail};
use clap::{Parser, Subcommand};
use nix::sys::signal::{SigSet, Signal};

use crate::{Component, ControlPlane, Options, Seed, go_build::GoModule};

#[derive(Parser)]
#[command(
    name = "control-plane",
    about = "Runs a real Kubernetes control plane on loopback"
)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Start a control plane and keep it running until Ctrl-C.
    Up {
        /// Write the admin kubeconfig to this file.
        #[arg(long, value_name = "FILE")]
        kubeconfig: PathBuf,
        #[command(flatten)]
        start: StartArguments,
    },
    /// Start a control plane, run a command with KUBECONFIG pointing to it, then stop it.
    With {
        #[command(flatten)]
        start: StartArguments,
        /// The command and its arguments, after `--`.
        #[arg(last = true, required = true, value_name = "COMMAND")]
        command: Vec<String>,
    },
    /// Build the binaries from their Go modules, and print their paths and the build time.
    Build,
}

/// The components to start and the objects to create.
#[derive(clap::Args)]
struct StartArguments {
    /// Number of virtual nodes to create, named `node-<i>`.
    #[arg(long, value_name = "N", default_value_t = 0)]
    kwok_nodes: u32,
    /// Number of namespaces to create, named `ns-<i>`. They and their objects are labelled `app=sim`.
    #[arg(long, value_name = "N", default_value_t = 0)]
    namespaces: u32,
    /// Number of pods per namespace, named `pod-<i>` and assigned to the virtual nodes round-robin.
    #[arg(long, value_name = "N", default_value_t = 0)]
    pods: u32,
    /// Number of ConfigMaps per namespace, named `cm-<i>`.
    #[arg(long, value_name = "N", default_value_t = 0)]
    configmaps: u32,
    /// Extra flag for kube-apiserver, such as --goaway-chance=0.02. Can be repeated.
    #[arg(long, value_name = "FLAG", allow_hyphen_values = true)]
    apiserver_flag: Vec<String>,
    /// Install the KubeVirt CRDs. kwok simulates VirtualMachineInstances.
    #[arg(long)]
    kubevirt: bool,
    /// Support `kubectl exec` in virtual pods by running the commands on this host.
    #[arg(long)]
    commands: bool,
    /// Start only etcd and kube-apiserver.
    #[arg(long)]
    api_server_only: bool,
}

impl StartArguments {
    fn into_options(self) -> Options {
        let options = if self.api_server_only {
            Options::api_server()
        } else {
            Options::full()
        };
        let options = if self.commands {
            options.local_exec()
        } else {
            options
        };
        let options = if self.kubevirt {
            options.kubevirt()
        } else {
            options
        };
        let seed = Seed {
            namespaces: self.namespaces,
            pods: self.pods,
            configmaps: self.configmaps,
        };
        self.apiserver_flag.into_iter().fold(
            options.nodes(self.kwok_nodes).seed(seed),
            Options::api_server_flag,
        )
    }
}

/// Runs the command with the arguments of this process.
pub fn main() -> ExitCode {
    match run(Arguments::parse().command) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Up { kubeconfig, start } => up(&kubeconfig, start.into_options())?,
        Command::With { start, command } => {
            return run_with_control_plane(start.into_options(), &command);
        }
        Command::Build => build()?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Runs a command against a new control plane and returns the command's exit code.
fn run_with_control_plane(options: Options, command: &[String]) -> anyhow::Result<ExitCode> {
    let plane = ControlPlane::start(options)?;
    if plane.is_external() {
        bail!(
            "KPERF_TEST_KUBECONFIG selects an existing cluster, so the command was not run; unset it to start a control plane"
        );
    }
    let (program, arguments) = command.split_first().context("no command given")?;
    let status = process::Command::new(program)
        .args(arguments)
        .env("KUBECONFIG", plane.kubeconfig())
        .status()
        .with_context(|| program.clone())?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}

fn up(kubeconfig: &PathBuf, options: Options) -> anyhow::Result<()> {
    ensure_safe_to_overwrite(kubeconfig)?;
    println!("starting a control plane");
    let start = Instant::now();
    let plane = ControlPlane::start(options)?;
    if plane.is_external() {
        bail!(
            "KPERF_TEST_KUBECONFIG selects an existing cluster; unset it to start a control plane"
        );
    }
    // Block the signals before spawning any thread, so that every thread inherits the mask. Up to this point, a signal
    // terminates this process and its children.
    let signals: SigSet = [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP]
        .into_iter()
        .collect();
    signals.thread_block()?;
    let (signal_sender, signal_receiver) = mpsc::channel();
    thread::spawn(move || signal_sender.send(signals.wait()));

    fs::copy(plane.kubeconfig(), kubeconfig).with_context(|| kubeconfig.display().to_string())?;
    println!("ready after {:.1} s", start.elapsed().as_secs_f64());
    println!("server      {}", plane.url());
    println!("kubeconfig  {}", kubeconfig.display());
    if let Some(directory) = plane.directory() {
        println!("logs        {}", directory.join("logs").display());
    }
    println!("press Ctrl-C to stop");
    while let Err(RecvTimeoutError::Timeout) =
        signal_receiver.recv_timeout(Duration::from_millis(500))
    {
        plane.ensure_running()?;
    }
    println!("stopping the control plane");
    Ok(())
}

/// Fails if the file exists and was not written by this command, because it may be the user's own kubeconfig.
fn ensure_safe_to_overwrite(path: &PathBuf) -> anyhow::Result<()> {
    match fs::read_to_string(path) {
        Ok(text) if !text.contains(kperf_launcher::CONTEXT) => {
            bail!(
                "cannot overwrite {}: the file was not written by this command; choose another path",
                path.display()
            )
        }
        _ => Ok(()),
    }
}

fn build() -> anyhow::Result<()> {
    let start = Instant::now();
    let programs = GoModule::control_plane()?;
    for component in Component::ALL {
        let path = programs
            .get(component)
            .context("a component has no binary")?;
        println!("{}", path.display());
    }
    println!("{:.1} s", start.elapsed().as_secs_f64());
    Ok(())
}
