//! Runs one file against a fresh API server.

use std::{
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Context as _, ensure};
use kperf_control_plane::{ControlPlane, GoModule, Options, Seed};
use kperf_test_support::ChildProcess;
use kperf_upstream_parity::{Tool, Trace, observe};
use serde_json::{Value, json};

use crate::result_comparison;

/// The user whose requests are compared.
const USER: &str = "tool";

/// kube-burner reads timestamps with one-second resolution from objects, and reports an error for pods that start
/// instantly.
const POD_START_DELAY: Duration = Duration::from_secs(2);

/// The trace, results and stderr of a run.
pub(crate) struct RunOutput {
    pub(crate) trace: Trace,
    /// The values in the result documents, keyed by document and field.
    pub(crate) results: BTreeMap<String, Vec<Value>>,
    pub(crate) stderr: String,
}

pub(crate) struct Programs {
    original: Option<PathBuf>,
    kperf: Option<PathBuf>,
}

/// One side of the comparison, with the path of its binary.
pub(crate) enum Side {
    Original(Tool, PathBuf),
    Kperf(PathBuf),
}

impl Programs {
    pub(crate) fn new(original: Option<PathBuf>, kperf: Option<PathBuf>) -> Self {
        Self { original, kperf }
    }

    pub(crate) fn kperf(&self) -> anyhow::Result<Side> {
        let path = match &self.kperf {
            Some(path) => path.clone(),
            None => env::current_exe()?.with_file_name("kperf-host"),
        };
        let path = fs::canonicalize(&path).with_context(|| format!("--kperf {}", path.display()));
        path.map(Side::Kperf)
    }

    /// The binary given with `--original`, or else one built from the tool's Go module.
    pub(crate) fn original(&self, tool: Tool) -> anyhow::Result<Side> {
        if let Some(path) = &self.original {
            let path = fs::canonicalize(path);
            return Ok(Side::Original(tool, path.context("--original")?));
        }
        let (module, version, name) = match tool {
            Tool::KubeBurner => (
                "github.com/kube-burner/kube-burner/v2",
                "v2.7.3",
                "kube-burner",
            ),
            Tool::Kperf => ("github.com/Azure/kperf", "v0.3.5", "kperf"),
            Tool::ClusterLoader2 => anyhow::bail!(
                "ClusterLoader2 cannot be built automatically; pass its binary with --original PATH"
            ),
        };
        let module = GoModule::download(module, version, name).map_err(anyhow::Error::msg)?;
        let package = format!("./cmd/{name}");
        let path = module.programs(&[(name, &package)])?.pop();
        Ok(Side::Original(
            tool,
            path.context("`go build` produced no binary")?,
        ))
    }
}

/// Runs a file. If `keep` is set, kperf-host does not delete its objects.
pub(crate) fn run(side: &Side, file: &Path, keep: bool) -> anyhow::Result<RunOutput> {
    let directory = tempfile::tempdir()?;
    let results = directory.path().join("results");
    fs::create_dir(&results)?;
    let audit_log = directory.path().join("audit.log");
    let policy = directory.path().join("policy.json");
    let rules = json!([{"level": "Request", "users": [USER]}, {"level": "None"}]);
    let policy_document = json!({
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "omitStages": ["RequestReceived"],
        "omitManagedFields": true,
        "rules": rules,
    });
    fs::write(&policy, policy_document.to_string())?;
    let seed = Seed {
        namespaces: 1,
        pods: 5,
        configmaps: 5,
    };
    let options = Options::full()
        .nodes(2)
        .seed(seed)
        .pod_start_delay(POD_START_DELAY)
        .api_server_flag(format!("--audit-policy-file={}", policy.display()))
        .api_server_flag(format!("--audit-log-path={}", audit_log.display()))
        .api_server_flag("--audit-log-mode=blocking");
    let plane = ControlPlane::start(options)?;
    ensure!(
        !plane.is_external(),
        "cannot compare on an existing cluster, because its audit log is not available"
    );
    let kubeconfig = plane.kubeconfig_for_user(USER, &["system:masters"])?;

    let mut command = build_command(side, file, &kubeconfig, directory.path(), keep)?;
    command
        .current_dir(file.parent().context("the file has no parent directory")?)
        .stdin(Stdio::null())
        .env_remove("KUBECONFIG")
        .env("HOME", directory.path());
    let output = ChildProcess::start(command).wait();
    let code = output
        .code
        .map_or("none".to_owned(), |code| code.to_string());
    let trace = Trace {
        tool: match side {
            Side::Original(tool, _) => tool.to_string(),
            Side::Kperf(_) => "kperf-host".to_owned(),
        },
        exit_code: code,
        ..observe(plane.client()?, &audit_log, file)?
    };
    ensure!(
        !trace.requests.is_empty() || output.code == Some(0),
        "{} failed without sending any requests for {}:\n{}{}",
        trace.tool,
        file.display(),
        output.stdout,
        output.stderr
    );
    Ok(RunOutput {
        trace,
        results: result_comparison::read(&results, plane.url())?,
        stderr: output.stderr,
    })
}

fn build_command(
    side: &Side,
    file: &Path,
    kubeconfig: &Path,
    directory: &Path,
    keep: bool,
) -> anyhow::Result<Command> {
    let results = directory.join("results");
    let (tool, program) = match side {
        Side::Kperf(program) => {
            let mut command = Command::new(program);
            command.args(Tool::detect(file)?.arguments(file, kubeconfig, &results, keep));
            return Ok(command);
        }
        Side::Original(tool, program) => (tool, program),
    };
    let mut command = Command::new(program);
    match tool {
        Tool::KubeBurner => {
            // Override the file's indexers, so that the documents go to the results directory.
            let endpoints = directory.join("endpoints.json");
            let indexer = json!({"type": "local", "metricsDirectory": results});
            fs::write(&endpoints, json!([{"indexer": indexer}]).to_string())?;
            command
                .args(["init", "--skip-log-file", "--config"])
                .arg(file);
            command.arg("--metrics-endpoint").arg(endpoints);
        }
        Tool::Kperf => {
            command.args(["runner", "run", "--config"]).arg(file);
            command.arg("--result").arg(results.join("result.json"));
        }
        Tool::ClusterLoader2 => {
            // The `kind` provider does not use SSH to the control plane, and no pod here can run the exec service.
            command.args(["--provider=kind", "--enable-exec-service=false"]);
            command.args(["--enable-prometheus-server=false", "--port=0"]);
            command.arg("--testconfig").arg(file);
            command.arg("--report-dir").arg(&results);
        }
    }
    command.arg("--kubeconfig").arg(kubeconfig);
    Ok(command)
}
