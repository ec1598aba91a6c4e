//! The logs of started programs, which go where those of the control plane's components go.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::OnceLock,
};

use anyhow::Context as _;
use kperf_launcher::StateDirectory;
use kperf_process::terminal::print_message;

use crate::{job::Job, logs, target::RunTarget};

pub(super) enum Logs {
    /// The control plane keeps these logs with its own.
    ControlPlane(PathBuf),
    /// A part of an experiment's results directory.
    Results(PathBuf),
    /// Is created with the first log.
    Temporary(OnceLock<StateDirectory>),
}

impl Logs {
    pub(super) fn new(job: &Job, target: &RunTarget) -> Self {
        match (target.control_plane(), &job.log_directory) {
            (Some(plane), _) => Self::ControlPlane(plane.log_directory().to_owned()),
            (None, Some(directory)) => Self::Results(directory.clone()),
            (None, None) => Self::Temporary(OnceLock::new()),
        }
    }

    /// Returns the path of a program's log. Removes the log of an interrupted attempt, which may have the text of `ready`.
    pub(super) fn prepare(&self, name: &str) -> anyhow::Result<PathBuf> {
        let directory: &Path = match self {
            Self::ControlPlane(directory) | Self::Results(directory) => directory,
            Self::Temporary(cell) => match cell.get() {
                Some(directory) => directory.path(),
                None => {
                    let created = StateDirectory::create()?;
                    cell.get_or_init(|| created).path()
                }
            },
        };
        fs::create_dir_all(directory)
            .with_context(|| format!("cannot create {}", directory.display()))?;
        let path = directory.join(format!("{name}.log"));
        fs::remove_file(&path).ok();
        Ok(path)
    }

    pub(super) fn keep(&self) {
        match self {
            Self::ControlPlane(_) => {}
            Self::Results(directory) => {
                print_message(format_args!("the logs are in {}", directory.display()))
            }
            Self::Temporary(cell) => {
                if let Some(directory) = cell.get() {
                    print_message(logs::keep(directory.path()));
                }
            }
        }
    }
}
