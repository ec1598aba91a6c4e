//! Adds Kueue and a local control plane to an example. The API server audits the writes to Workloads.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, ensure};
use kperf_control_plane::GoModule;
use kperf_tests::{Port, repo_root};
use serde_json::{Value, json};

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
const CERTIFICATES: &str = "/etc/kueue/metrics/certs";
/// Kueue reads the certificate of its metrics only from [`CERTIFICATES`], so it gets its own `/etc` in a mount namespace.
const WITH_CERTIFICATES: &str = r#"mount -t tmpfs none /etc && mkdir -p /etc/kueue/metrics && ln -s "$TMPDIR/k8s-webhook-server/serving-certs" "$0" && exec "$@""#;

pub(crate) struct Testbed {
    directory: PathBuf,
    kueue: PathBuf,
    /// Kueue takes its ports only from its configuration file, in which `$port` is not substituted.
    metrics_port: Port,
    _other_ports: [Port; 2],
}

impl Testbed {
    /// Without `binary`, Kueue is built from the pinned module. `settings` are further keys of its configuration.
    pub(crate) fn create(
        directory: &Path,
        binary: Option<&Path>,
        settings: &[(&str, Value)],
    ) -> anyhow::Result<Self> {
        let module = repo_root().join("tests/control-plane/kueue");
        let kueue = match binary {
            Some(binary) => binary.canonicalize()?,
            None => GoModule::from_directory(&module, "kueue")
                .map_err(anyhow::Error::msg)?
                .programs(&[("kueue", &format!("{MODULE}/cmd/kueue"))])?
                .remove(0),
        };
        copy_files(&repo_root().join("examples/operators/kueue"), directory)?;
        copy_files(
            &download(&module)?.join("config/components/crd/bases"),
            &directory.join("crds"),
        )?;
        fs::write(directory.join("policy.yaml"), POLICY)?;
        let [metrics_port, health, webhook] =
            [Port::reserve()?, Port::reserve()?, Port::reserve()?];
        let mut config = json!({
            "apiVersion": "config.kueue.x-k8s.io/v1beta2", "kind": "Configuration",
            "health": {"healthProbeBindAddress": format!("127.0.0.1:{}", health.number())},
            "metrics": {"bindAddress": format!("127.0.0.1:{}", metrics_port.number())},
            "webhook": {"host": "127.0.0.1", "port": webhook.number(), "certDir": CERTIFICATES},
            "leaderElection": {"leaderElect": false},
            "internalCertManagement": {"enable": false},
            "integrations": {"frameworks": ["batch/job"]},
            "featureGates": {"VisibilityOnDemand": false},
        });
        for (key, value) in settings {
            config[*key] = value.clone();
        }
        fs::write(directory.join("kueue.yaml"), config.to_string())?;
        Ok(Self {
            directory: directory.to_owned(),
            kueue,
            metrics_port,
            _other_ports: [health, webhook],
        })
    }

    pub(super) fn audit_log(&self) -> PathBuf {
        self.directory.join("audit.log")
    }

    /// Returns the arguments of `run` or `search` for an example.
    pub(crate) fn arguments(&self, example: &str) -> anyhow::Result<Vec<String>> {
        let mut file: Value = yaml::from_str(&fs::read_to_string(self.directory.join(example))?)?;
        let setup = file["setup"]
            .as_array_mut()
            .context("the example has no set-up")?;
        setup.splice(..0, self.setup());
        let flags = json!({"audit-policy-file": "policy.yaml", "audit-log-path": self.audit_log()});
        file["controlPlane"] = json!({"apiserver": {"flags": flags}, "scheduler": false});
        let address = format!("https://127.0.0.1:{}", self.metrics_port.number());
        file["metrics"] = json!({"url": format!("{address}/metrics"), "tls": {"insecureSkipVerify": true}, "serviceAccount": "default/metrics"});
        let path = self.directory.join(format!("local-{example}"));
        fs::write(&path, file.to_string())?;
        Ok(vec![
            path.display().to_string(),
            "--control-plane".to_owned(),
            "--allow=kube-apiserver".to_owned(),
            "--allow=unshare".to_owned(),
            format!("--allow-token=default/metrics={address}"),
        ])
    }

    /// Kueue exits unless its CRDs are served, and its metrics require a token.
    fn setup(&self) -> [Value; 4] {
        let start = json!([
            "unshare",
            "--map-root-user",
            "--mount",
            "sh",
            "-c",
            WITH_CERTIFICATES,
            CERTIFICATES,
            self.kueue,
            "--config=kueue.yaml"
        ]);
        [
            json!({"file": "crds", "literal": true}),
            json!({"manifest": {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "metrics", "namespace": "default"}}}),
            json!({"manifest": {
                "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": {"name": "metrics"},
                "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "system:monitoring"},
                "subjects": [{"kind": "ServiceAccount", "namespace": "default", "name": "metrics"}],
            }}),
            json!({"name": "kueue", "start": start, "ready": {"log": "Starting workers"}}),
        ]
    }
}

/// Returns the directory of Kueue's sources.
fn download(module: &Path) -> anyhow::Result<PathBuf> {
    let output = Command::new("go")
        .args(["mod", "download", "-json", MODULE])
        .current_dir(module)
        .output()?;
    ensure!(
        output.status.success(),
        "cannot download {MODULE}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    let download: Value = serde_json::from_slice(&output.stdout)?;
    Ok(download["Dir"].as_str().unwrap_or_default().into())
}

/// A set-up reads only files below its own directory.
fn copy_files(source: &Path, destination: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(destination)?;
    for entry in fs::read_dir(source)? {
        let entry = entry?;
        fs::copy(entry.path(), destination.join(entry.file_name()))?;
    }
    Ok(())
}
