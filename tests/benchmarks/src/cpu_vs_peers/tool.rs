//! The load generators and their command lines.

use std::{fs, path::Path, process::Command};

use anyhow::Context as _;
use kperf_control_plane::ControlPlane;
use serde_json::json;

use super::cases::{CONNECTIONS, Case, Workload};
use crate::process_measurement::to_strings;

#[derive(Clone, Copy)]
pub(crate) enum Tool<'a> {
    KperfHost(&'a Path),
    Kperf(&'a Path),
    K6(&'a Path),
}

impl Tool<'_> {
    /// kperf 0.3.5 creates only a fixed pod, has no workflows, and closes a watch after its initial events.
    pub(super) fn supports(self, workload: Workload) -> bool {
        !matches!(self, Self::Kperf(_))
            || matches!(
                workload,
                Workload::Gets | Workload::Lists | Workload::PlainLists
            )
    }

    pub(super) fn version(self) -> Option<String> {
        let (output, marker) = match self {
            Self::KperfHost(program) | Self::K6(program) => {
                (Command::new(program).arg("--version").output(), "")
            }
            // kperf has no flag for its version.
            Self::Kperf(program) => (
                Command::new("go")
                    .args(["version", "-m"])
                    .arg(program)
                    .output(),
                "\tgithub.com/Azure/kperf\t",
            ),
        };
        let text = String::from_utf8(output.ok()?.stdout).ok()?;
        let line = text.lines().find(|line| line.contains(marker))?;
        Some(line.trim().to_owned())
    }

    /// Writes the tool's input files to `dir`, and returns the command that runs the case.
    pub(super) fn command(
        self,
        case: Case,
        control_plane: &ControlPlane,
        dir: &Path,
    ) -> anyhow::Result<Vec<String>> {
        let (program, arguments) = match self {
            // The other tools leave their objects too.
            Self::KperfHost(program) => (program, ["run", "--plain", "--keep"].as_slice()),
            Self::Kperf(program) => (program, ["runner", "run", "--config"].as_slice()),
            Self::K6(program) => return k6_command(program, case, control_plane, dir),
        };
        let profile = dir.join("profile.yaml");
        fs::write(&profile, case.profile())?;
        let kubeconfig = control_plane.kubeconfig_with_token()?;
        if matches!(case.workload, Workload::PlainLists) {
            disable_compression(&kubeconfig)?;
        }
        let mut command = vec![program.display().to_string()];
        command.extend(to_strings(arguments));
        command.push(profile.display().to_string());
        command.push(format!("--kubeconfig={}", kubeconfig.display()));
        Ok(command)
    }
}

fn disable_compression(kubeconfig: &Path) -> anyhow::Result<()> {
    let mut documents = yaml::documents(&fs::read_to_string(kubeconfig)?)?;
    let config = documents.first_mut().context("the kubeconfig is empty")?;
    config["clusters"][0]["cluster"]["disable-compression"] = true.into();
    Ok(fs::write(kubeconfig, config.to_string())?)
}

fn k6_command(
    program: &Path,
    case: Case,
    control_plane: &ControlPlane,
    dir: &Path,
) -> anyhow::Result<Vec<String>> {
    let hold_seconds = match case.workload {
        Workload::Watches { hold_seconds, .. } => hold_seconds,
        _ => 0,
    };
    let settings = json!({
        "server": control_plane.url(),
        "token": control_plane.token(),
        "exec": case.workload.k6_function(),
        "connections": CONNECTIONS,
        "rate": case.rate,
        "total": case.total,
        "holdSeconds": hold_seconds,
    });
    fs::write(dir.join("settings.json"), settings.to_string())?;
    let script = dir.join("k6.js");
    fs::write(&script, include_str!("k6.js"))?;
    let ca_file = control_plane
        .ca_file()
        .context("the control plane has no CA file")?;
    Ok(to_strings(&[
        "env",
        &format!("SSL_CERT_FILE={}", ca_file.display()),
        // Like the other tools, k6 should not load the system's CAs.
        &format!("SSL_CERT_DIR={}", dir.display()),
        "K6_AUTO_EXTENSION_RESOLUTION=false",
        &program.display().to_string(),
        "run",
        "--quiet",
        "--no-usage-report",
        // An empty address disables the REST API.
        "--address=",
        &script.display().to_string(),
    ]))
}
