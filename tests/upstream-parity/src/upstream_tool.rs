//! The original tools whose files kperf-host runs.

use std::{ffi::OsString, fmt, path::Path};

use anyhow::{Context as _, bail};

use crate::request_trace::Reads;

/// A tool whose files kperf-host runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    KubeBurner,
    Kperf,
    ClusterLoader2,
}

impl Tool {
    /// Detects the tool from the file's top-level keys.
    pub fn detect(file: &Path) -> anyhow::Result<Self> {
        let text = std::fs::read_to_string(file).with_context(|| file.display().to_string())?;
        let has = |key: &str| text.lines().any(|line| line.starts_with(key));
        if has("jobs:") {
            Ok(Self::KubeBurner)
        } else if has("spec:") || has("specs:") {
            Ok(Self::Kperf)
        } else if has("steps:") {
            Ok(Self::ClusterLoader2)
        } else {
            bail!(
                "{} is not a kube-burner, kperf or ClusterLoader2 file",
                file.display()
            )
        }
    }

    /// Selects the reads that count as load. Other reads only poll the state of objects, which each tool does
    /// differently.
    pub(crate) fn load_reads(self, file: &Path) -> Reads {
        let has_read_job = || {
            let text = std::fs::read_to_string(file).unwrap_or_default();
            text.contains("jobType: read")
        };
        match self {
            Self::Kperf => Reads::All,
            Self::KubeBurner if has_read_job() => Reads::SingleObjects,
            _ => Reads::None,
        }
    }

    /// The kperf-host arguments for running a file of this tool. If `keep` is set, the objects are not deleted.
    pub fn arguments(
        self,
        file: &Path,
        kubeconfig: &Path,
        results: &Path,
        keep: bool,
    ) -> Vec<OsString> {
        let output = |name: &str| {
            let mut output = OsString::from(format!("{name}="));
            output.push(results);
            output.push("/");
            output
        };
        let mut arguments: Vec<OsString> = match self {
            Self::Kperf => ["runner", "run", "--config"].map(OsString::from).to_vec(),
            _ => vec!["run".into()],
        };
        arguments.extend([file.into(), "--kubeconfig".into(), kubeconfig.into()]);
        arguments.extend(match self {
            Self::Kperf => vec!["--result".into(), results.join("result.json").into()],
            Self::KubeBurner => {
                let arguments = [
                    "--set",
                    "reportObjects=true",
                    "--allow",
                    "sleep",
                    "--output",
                ];
                let mut arguments = arguments.map(OsString::from).to_vec();
                arguments.push(output("kube_burner_json"));
                arguments
            }
            Self::ClusterLoader2 => vec!["--output".into(), output("perf_data")],
        });
        if keep && self != Self::Kperf {
            arguments.push("--keep".into());
        }
        arguments
    }

    /// Whether the tool chooses its requests at random.
    pub fn has_random_requests(self) -> bool {
        self == Self::Kperf
    }
}

impl fmt::Display for Tool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::KubeBurner => "kube-burner v2.7.3",
            Self::Kperf => "kperf v0.3.5",
            Self::ClusterLoader2 => "ClusterLoader2",
        })
    }
}
