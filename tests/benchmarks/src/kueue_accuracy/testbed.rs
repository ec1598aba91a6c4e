//! Kueue as a local process, on an API server that audits the writes to Workloads.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command},
};

use anyhow::{Context as _, ensure};
use kperf_control_plane::{Component, ControlPlane, GoModule, Options, ProcessGroup};
use kperf_tests::{Port, eventually, repo_root};
use serde_json::json;

const MODULE: &str = "sigs.k8s.io/kueue";
const POLICY: &str = "
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: RequestResponse
  verbs: [create, update, patch]
  resources: [{group: kueue.x-k8s.io, resources: [workloads, workloads/status]}]
";
/// Kueue reads the certificate of its metrics from a fixed path, so it gets its own `/etc` in a mount namespace.
const WITH_CERTIFICATES: &str = r#"mount -t tmpfs none /etc && mkdir -p /etc/kueue/metrics && ln -s "$0" /etc/kueue/metrics/certs && exec "$@""#;

pub(super) struct Testbed {
    kueue: Child,
    _group: ProcessGroup,
    pub(super) plane: ControlPlane,
    pub(super) audit_log: PathBuf,
    pub(super) metrics_port: Port,
    _other_ports: [Port; 2],
}

impl Testbed {
    /// Without `binary`, Kueue is built from the pinned module.
    pub(super) fn start(directory: &Path, binary: Option<&Path>) -> anyhow::Result<Self> {
        let module = repo_root().join("tests/control-plane/kueue");
        let binary = match binary {
            Some(binary) => binary.to_owned(),
            None => {
                let module =
                    GoModule::from_directory(&module, "kueue").map_err(anyhow::Error::msg)?;
                module
                    .programs(&[("kueue", &format!("{MODULE}/cmd/kueue"))])?
                    .remove(0)
            }
        };
        let (policy, audit_log) = (directory.join("policy.yaml"), directory.join("audit.log"));
        fs::write(&policy, POLICY)?;
        let options = Options::api_server()
            .with(Component::ControllerManager)
            .api_server_flag(format!("--audit-policy-file={}", policy.display()))
            .api_server_flag(format!("--audit-log-path={}", audit_log.display()));
        let plane = ControlPlane::start(options.dedicated())?;
        install_crds(&plane, &module)?;

        let certificates = directory.join("certificates");
        fs::create_dir(&certificates)?;
        let state = plane
            .directory()
            .context("the control plane is not local")?;
        for extension in ["crt", "key"] {
            fs::copy(
                state.join(format!("server.{extension}")),
                certificates.join(format!("tls.{extension}")),
            )?;
        }
        let [metrics_port, health, webhook] =
            [Port::reserve()?, Port::reserve()?, Port::reserve()?];
        let config = json!({
            "apiVersion": "config.kueue.x-k8s.io/v1beta2", "kind": "Configuration",
            "health": {"healthProbeBindAddress": format!("127.0.0.1:{}", health.number())},
            "metrics": {"bindAddress": format!("127.0.0.1:{}", metrics_port.number())},
            "webhook": {"host": "127.0.0.1", "port": webhook.number(), "certDir": certificates},
            "leaderElection": {"leaderElect": false},
            "internalCertManagement": {"enable": false},
            "integrations": {"frameworks": ["batch/job"]},
            "featureGates": {"VisibilityOnDemand": false},
        });
        fs::write(directory.join("kueue.yaml"), config.to_string())?;
        let log = directory.join("kueue.log");
        let group = ProcessGroup::start(directory)?;
        let kueue = group.spawn(
            Command::new("unshare")
                .args(["--map-root-user", "--mount", "sh", "-c", WITH_CERTIFICATES])
                .args([&certificates, &binary])
                .arg(format!(
                    "--config={}",
                    directory.join("kueue.yaml").display()
                ))
                .env("KUBECONFIG", plane.kubeconfig())
                .stderr(fs::File::create(&log)?),
        )?;
        eventually("Kueue's workers", || {
            let log = fs::read_to_string(&log).unwrap_or_default();
            log.contains("Starting workers").then_some(()).ok_or(log)
        });
        Ok(Self {
            kueue,
            _group: group,
            plane,
            audit_log,
            metrics_port,
            _other_ports: [health, webhook],
        })
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        self.kueue.kill().ok();
        self.kueue.wait().ok();
    }
}

/// Kueue exits unless its CRDs are served.
fn install_crds(plane: &ControlPlane, module: &Path) -> anyhow::Result<()> {
    let download = Command::new("go")
        .args(["mod", "download", "-json", MODULE])
        .current_dir(module)
        .output()?;
    ensure!(
        download.status.success(),
        "cannot download {MODULE}: {}",
        String::from_utf8_lossy(&download.stderr)
    );
    let download: serde_json::Value = serde_json::from_slice(&download.stdout)?;
    let source = Path::new(download["Dir"].as_str().unwrap_or_default());
    let client = plane.client()?;
    for file in fs::read_dir(source.join("config/components/crd/bases"))? {
        for crd in yaml::documents(&fs::read_to_string(file?.path())?)? {
            client
                .post(
                    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
                    &crd,
                )?
                .error_for_status()?;
            let path = format!(
                "/apis/kueue.x-k8s.io/v1beta2/{}",
                crd["spec"]["names"]["plural"].as_str().unwrap_or_default()
            );
            eventually(&path, || {
                let response = client
                    .get(&path)
                    .and_then(|response| response.error_for_status());
                response.map(drop).map_err(|error| error.to_string())
            });
        }
    }
    Ok(())
}
