//! Runs the orchestrator and the workers on one machine, without a cluster. This process is the orchestrator, and
//! spawns the workers as child processes.
//!
//! Each worker has its own loopback address if the system has more than one. Tools use fixed ports and their servers
//! listen on all addresses, so a server is started for each task and stopped after it, as the orchestrator always does
//! when workers share a network namespace.

use std::{
    future::Future,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener},
    pin::pin,
    process::{ExitStatus, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::{
    process::Child,
    time::{sleep, timeout},
};
use tracing::warn;

use crate::{
    error::NetworkError,
    finished_run::NetworkRun,
    machine_identity,
    orchestrator::{Orchestrator, OrchestratorOptions, Progress, Variant},
    task_order::{Address, WorkerInfo},
    tls_certificates::RunCertificates,
    worker_pairs::Selection,
};

/// The IPv4 loopback path, which is measured by default.
pub const LOOPBACK: &str = "loopback";
/// The IPv6 loopback path, on which all workers share one address.
pub const LOOPBACK6: &str = "loopback6";
/// How long to wait for a worker to exit after the run.
const WORKER_EXIT_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between checks of the worker processes.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Only two workers are busy at a time, so more than this would be useless on one machine.
const MAX_WORKERS: usize = 100;

/// The values that the command line of a worker process needs.
#[derive(Clone, Debug)]
pub struct WorkerLaunch {
    pub info: WorkerInfo,
    pub orchestrator: SocketAddr,
    pub certificates: RunCertificates,
}

/// Starts `options.workers` workers and runs all tasks between them. `worker_command` builds the command for each
/// worker. This function overwrites `listen` and `certificates` in the options.
///
/// The worker processes must not reconnect when they lose the orchestrator ([`crate::worker::WorkerOptions::rejoin`]).
pub async fn run(
    mut options: OrchestratorOptions,
    variants: Vec<Variant>,
    worker_command: impl Fn(&WorkerLaunch) -> std::process::Command,
    stop: impl Future<Output = ()> + Send + 'static,
) -> Result<NetworkRun, NetworkError> {
    let infos = plan_workers(options.workers, &options.selection)?;
    let listen = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    // The certificates have a temporary directory of their own, because the run's directory may belong to another run until
    // the journal is open.
    let certificate_dir = tempfile::tempdir().map_err(|error| NetworkError::Certificates {
        path: std::env::temp_dir(),
        reason: error.to_string(),
    })?;
    let certificates = RunCertificates::create(certificate_dir.path())?;
    options.listen = listen;
    options.certificates = Some(certificates.clone());
    let tasks_started = Arc::new(AtomicBool::new(false));
    options.progress = flag_first_task_start(options.progress, Arc::clone(&tasks_started));
    // Lost workers are not replaced, so do not wait for them.
    options.reconnect_timeout = Duration::ZERO;
    let mut aborted = (options.abort)();
    let orchestrator = Orchestrator::bind(options).await?;
    let address = orchestrator.address();
    let opened = orchestrator.open(variants).await?;
    // A resumed run already has results. They must not be discarded if a worker is lost.
    tasks_started.fetch_or(opened.is_resumed(), Ordering::AcqRel);
    let mut children = Vec::new();
    if !opened.is_complete() {
        for info in infos {
            let launch = WorkerLaunch {
                info,
                orchestrator: address,
                certificates: certificates.clone(),
            };
            children.push(spawn_worker(worker_command(&launch), &launch.info.name)?);
        }
    }
    let mut running = pin!(opened.run(stop));
    let result = tokio::select! {
        result = &mut running => result,
        // Once the first task has started, the run itself handles lost workers. A worker that exits successfully
        // received a shutdown order, and the run is about to report the reason.
        (name, status) = wait_for_first_exit(&mut children) => if tasks_started.load(Ordering::Acquire) || status.success() {
            running.await
        } else {
            Err(NetworkError::WorkerExited { name, status: status.to_string() })
        },
    };
    // A failure to delete the certificates is harmless, and no reason to discard the results.
    if let Err(error) = certificate_dir.close() {
        warn!("cannot delete the temporary certificates: {error}");
    }
    // On an error, the worker processes are dropped here, which kills them.
    let run = result?;
    let mut is_aborted = false;
    for (name, mut child) in children {
        let exit = tokio::select! {
            result = timeout(WORKER_EXIT_TIMEOUT, child.wait()) => result.ok(),
            () = &mut aborted, if !is_aborted => {
                is_aborted = true;
                None
            }
            () = std::future::ready(()), if is_aborted => None,
        };
        match exit {
            Some(Ok(status)) if status.success() => {}
            Some(Ok(status)) => warn!(worker = name, "{status}"),
            Some(Err(error)) => warn!(worker = name, "{error}"),
            None => {
                warn!(worker = name, "worker did not exit; killing it");
                // A PID is not reused until the process has been reaped.
                let _ = child.kill().await;
            }
        }
    }
    Ok(run)
}

type ProgressCallback = Arc<dyn Fn(Progress<'_>) + Send + Sync>;

fn flag_first_task_start(
    inner: ProgressCallback,
    tasks_started: Arc<AtomicBool>,
) -> ProgressCallback {
    Arc::new(move |progress| {
        if matches!(progress, Progress::TaskStarted { .. }) {
            tasks_started.store(true, Ordering::Release);
        }
        inner(progress);
    })
}

/// Waits until any worker process exits, and returns its name and status.
async fn wait_for_first_exit(workers: &mut [(String, Child)]) -> (String, ExitStatus) {
    loop {
        for (name, child) in workers.iter_mut() {
            if let Ok(Some(status)) = child.try_wait() {
                return (name.clone(), status);
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Describes the workers of a local run, with addresses for the selected paths.
pub fn plan_workers(count: usize, selection: &Selection) -> Result<Vec<WorkerInfo>, NetworkError> {
    if count > MAX_WORKERS {
        return Err(NetworkError::Options(format!(
            "too many workers for a local run: {count} exceeds the limit of {MAX_WORKERS}"
        )));
    }
    let local_paths = [LOOPBACK, LOOPBACK6];
    if let Some(path) = selection
        .paths
        .iter()
        .find(|path| !local_paths.contains(&&***path))
    {
        return Err(NetworkError::NothingToMeasure(format!(
            "network path `{path}` is not available: a local run supports only {}",
            local_paths.join(" and ")
        )));
    }
    let uses_ipv6 = selection.paths.iter().any(|path| path == LOOPBACK6);
    if uses_ipv6 && let Err(error) = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)) {
        return Err(NetworkError::NothingToMeasure(format!(
            "the network path `{LOOPBACK6}` is not available: cannot bind to ::1 on this machine ({error})"
        )));
    }
    let addresses_for = |number| {
        local_paths
            .into_iter()
            .filter(|path| {
                selection.paths.iter().any(|selected| selected == path)
                    || selection.paths.is_empty() && *path == LOOPBACK
            })
            .map(|path| address(number, path))
            .collect()
    };
    let workers: Vec<_> = (1..=count)
        .map(|number| WorkerInfo {
            addresses: addresses_for(number),
            ..worker_info(number)
        })
        .collect();
    match selection.validation_error(&workers) {
        Some(problem) => Err(NetworkError::NothingToMeasure(problem)),
        None => Ok(workers),
    }
}

/// Describes a worker. `number` counts from 1.
pub fn worker_info(number: usize) -> WorkerInfo {
    WorkerInfo {
        name: format!("worker-{number}"),
        addresses: vec![address(number, LOOPBACK)],
        hostname: machine_identity::hostname(),
        zone: String::new(),
        network_namespace: machine_identity::network_namespace(),
    }
}

fn address(number: usize, path: &str) -> Address {
    let host: IpAddr = if path == LOOPBACK6 {
        Ipv6Addr::LOCALHOST.into()
    } else {
        loopback_address(number).into()
    };
    Address {
        path: path.to_owned(),
        host: host.to_string(),
    }
}

/// Returns the loopback address of a worker. The first has `127.0.0.2`, because other programs often use `127.0.0.1`.
/// macOS has only `127.0.0.1`, so all workers share it there.
fn loopback_address(number: usize) -> Ipv4Addr {
    let last_octet = u8::try_from(number).unwrap_or(u8::MAX).saturating_add(1);
    let candidate = Ipv4Addr::new(127, 0, 0, last_octet);
    match TcpListener::bind((candidate, 0)) {
        Ok(_) => candidate,
        Err(_) => Ipv4Addr::LOCALHOST,
    }
}

fn spawn_worker(
    mut command: std::process::Command,
    name: &str,
) -> Result<(String, Child), NetworkError> {
    command.stdin(Stdio::null());
    // Put the worker in its own process group, so that Ctrl-C reaches only the orchestrator, which then shuts the
    // workers down cleanly.
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let child = tokio::process::Command::from(command)
        .kill_on_drop(true)
        .spawn()
        .map_err(|source| NetworkError::Start {
            name: name.to_owned(),
            source,
        })?;
    Ok((name.to_owned(), child))
}
