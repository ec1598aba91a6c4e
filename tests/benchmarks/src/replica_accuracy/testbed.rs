//! The control plane that the checks share, and their results.

use std::{
    cell::Cell,
    fs,
    path::{Path, PathBuf},
};

use anyhow::ensure;
use kperf_control_plane::{HaControlPlane, Options, Route};
use kperf_tests::{ChildProcess, Kperf, Port, fault_injection::TcpProxy};
use serde_json::{Value, json};

pub(super) const SERVERS: usize = 3;
pub(super) const BALANCED_ROUTES: [Route; 2] = [Route::Tcp, Route::Http];
/// Each GET of this object reads from etcd.
pub(super) const OBJECT_PATH: &str = "/api/v1/namespaces/default";
const REPORT_FILE: &str = "report.json";

pub(super) struct Testbed {
    pub(super) plane: HaControlPlane,
    /// Between the first server and etcd.
    pub(super) etcd_proxy: TcpProxy,
    kperf: Kperf,
    report_directory: Option<PathBuf>,
    has_wrong_result: Cell<bool>,
}

impl Testbed {
    pub(super) fn start(kperf: &Path, report_directory: Option<PathBuf>) -> anyhow::Result<Self> {
        let etcd_port = Port::reserve()?;
        let etcd_proxy = TcpProxy::start(vec![etcd_port.number()])?;
        // With twice the default limits, a priority level with one share has five seats.
        let options = Options::api_server()
            .etcd_proxy(etcd_proxy.port(), etcd_port)
            .api_server_flag("--max-requests-inflight=800")
            .api_server_flag("--max-mutating-requests-inflight=400");
        Ok(Self {
            plane: HaControlPlane::start(options, SERVERS)?,
            etcd_proxy,
            kperf: Kperf::new(kperf),
            report_directory,
            has_wrong_result: Cell::new(false),
        })
    }

    /// Starts `kperf-host COMMAND` with a profile that has only `request`. `command` is split before each flag.
    pub(super) fn start_kperf(
        &self,
        route: Route,
        command: &str,
        request: &Value,
    ) -> anyhow::Result<ChildProcess> {
        let profile =
            json!({"version": 1, "specs": [{"total": 1, "requests": [{"request": request}]}]});
        self.kperf.write("profile.yaml", &profile.to_string());
        fs::remove_file(self.kperf.path(REPORT_FILE)).ok();
        let kubeconfig = format!("--kubeconfig={}", self.plane.kubeconfig(route)?.display());
        let output = format!("--output=json={REPORT_FILE}");
        let common = ["profile.yaml", &kubeconfig, &output];
        let command = command.replace(" --", "\n--");
        let arguments: Vec<&str> = command.lines().chain(common).collect();
        Ok(self.kperf.start(&arguments))
    }

    /// Waits for the process, and returns its report. `name` is the name of the stored copy.
    pub(super) fn report(&self, mut process: ChildProcess, name: &str) -> anyhow::Result<Value> {
        let (output, path) = (process.wait(), self.kperf.path(REPORT_FILE));
        ensure!(path.exists(), "{name} has no report: {}", output.stderr);
        if let Some(directory) = &self.report_directory {
            fs::create_dir_all(directory)?;
            fs::copy(path, directory.join(format!("{name}.json")))?;
        }
        Ok(self.kperf.json(REPORT_FILE))
    }

    pub(super) fn record(&self, is_right: bool, description: &str) {
        println!(
            "{}  {description}",
            if is_right { "right" } else { "WRONG" }
        );
        self.has_wrong_result
            .update(|has_wrong| has_wrong || !is_right);
    }

    pub(super) fn are_all_right(&self) -> bool {
        !self.has_wrong_result.get()
    }
}
