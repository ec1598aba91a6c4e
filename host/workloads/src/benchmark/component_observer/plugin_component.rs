//! Reads and authorises a component that a plugin names.

use std::sync::Arc;

use kperf_cluster::{
    RawRequest, Session,
    observe::{Address, ComponentSpec, MetricGroup, PodAccess, Source, Verification},
};
use kperf_input::{
    common_keys::{Components, read_component, substitute_run_scope},
    plugins::file_access::FileAccess,
};
use kperf_results::local_processes::alias_key;
use kperf_run::job::Mode;
use kperf_runtime::{Failure, failure};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::benchmark::{
    Benchmark, call_failure::to_plugin_failure, change_guard::ChangeGuard,
    cluster_operations::url_fetch::UrlFetch, result_recorder::Recorder, run_namespace::RunSetup,
    shared::Shared,
};

const MAX_ENTRY_BYTES: usize = 16 << 10;
const MAX_GROUPS: usize = 32;
const MAX_GROUP_LABELS: usize = 8;

/// The key `costs` of an entry, with which a plugin observes its controller.
#[derive(Clone, Copy, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum CostMode {
    /// The CPU time of the run's own scrapes is deducted.
    Work,
    /// The periodic scrapes of all observers pause.
    Idle,
}

pub(super) struct ResolvedEntry {
    pub(super) specs: Vec<ComponentSpec>,
    pub(super) costs: Option<CostMode>,
}

pub(super) struct ComponentResolver {
    benchmark: Arc<Benchmark>,
    session: Arc<Session>,
    guard: Arc<ChangeGuard>,
    setup: Arc<RunSetup>,
    recorder: Arc<Recorder>,
    user_components: Vec<ComponentSpec>,
}

impl ComponentResolver {
    pub(super) fn new(shared: &Shared, setup: &Arc<RunSetup>) -> Self {
        Self {
            benchmark: Arc::clone(&shared.benchmark),
            session: Arc::clone(&shared.session),
            guard: Arc::clone(&shared.guard),
            setup: Arc::clone(setup),
            recorder: Arc::clone(&shared.recorder),
            user_components: shared.thresholds.planned.components.to_vec(),
        }
    }

    pub(super) fn resolve(&self, entry: &str) -> Result<ResolvedEntry, Failure> {
        if entry.len() > MAX_ENTRY_BYTES {
            return Err(invalid("", "the component exceeds the limit of 16 KiB"));
        }
        let mut entry: Value = serde_json::from_str(entry).map_err(|error| invalid("", error))?;
        let groups: Vec<MetricGroup> = take_key(&mut entry, "groups")?.unwrap_or_default();
        let has_too_many_labels = |group: &MetricGroup| group.by.len() > MAX_GROUP_LABELS;
        if groups.len() > MAX_GROUPS || groups.iter().any(has_too_many_labels) {
            let message =
                format!("the limit is {MAX_GROUPS} groups with {MAX_GROUP_LABELS} labels each");
            return Err(invalid("groups", message));
        }
        let costs = take_key(&mut entry, "costs")?;
        let mut specs = self.resolve_sources(entry)?;
        for spec in &mut specs {
            if let Source::Endpoint(endpoint) = &mut spec.source {
                endpoint.groups.clone_from(&groups);
            }
        }
        Ok(ResolvedEntry { specs, costs })
    }

    fn resolve_sources(&self, mut entry: Value) -> Result<Vec<ComponentSpec>, Failure> {
        let benchmark = &self.benchmark;
        if !entry["pprof"].is_null() {
            return Err(invalid("pprof", "is supported only in `observe`"));
        }
        let process = entry
            .as_object_mut()
            .and_then(|keys| keys.remove("component"));
        let process = process.as_ref().and_then(Value::as_str);
        let mut others = self
            .user_components
            .iter()
            .filter(|spec| Some(&*spec.name) != process);
        if others.any(|spec| entry["name"] == spec.name) {
            return Err(invalid(
                "",
                format!(
                    "`observe` also has a component {}; rename it",
                    entry["name"]
                ),
            ));
        }
        if let Some(process) = process {
            return self.resolve_local(process, entry);
        }
        let files = if benchmark.plugin.is_trusted() {
            &benchmark.files
        } else {
            &FileAccess::none()
        };
        let mut components = read_entry(&entry, files, Vec::new())?;
        substitute_run_scope(
            &mut components.specs,
            self.setup.definition().namespace(),
            self.setup.definition().run_id().unwrap_or_default(),
        )
        .map_err(|error| invalid("", error))?;
        for spec in &mut components.specs {
            match self.authorize_as_fetch(spec) {
                Some(result) => {
                    result?;
                    self.declare_or_disable_port_forward(spec);
                }
                None if benchmark.plugin.is_trusted() => {
                    self.guard.declarations().components.push(spec.clone());
                }
                None => {
                    return Err(failure(
                        "denied",
                        "a third-party plugin cannot use `pods`, `serviceAccount` or `tls`; add the component to `observe`",
                    ));
                }
            }
        }
        for (token, problem) in components.external_tokens {
            if benchmark.mode != Mode::Validate && !benchmark.allowed_tokens.contains(&token) {
                return Err(invalid(&problem.path, problem.message));
            }
        }
        Ok(components.specs)
    }

    /// Observes a process that the run starts a second time, with the name and the metrics of `entry`.
    fn resolve_local(
        &self,
        process: &str,
        mut entry: Value,
    ) -> Result<Vec<ComponentSpec>, Failure> {
        if !self.benchmark.plugin.is_trusted() {
            return Err(failure(
                "denied",
                "a third-party plugin cannot use `component`",
            ));
        }
        // The plan has checked the name, and a dry run starts no process.
        if self.benchmark.is_dry_run() {
            return Ok(Vec::new());
        }
        let name = entry["name"].as_str().unwrap_or_default().to_owned();
        let specs = self
            .user_components
            .iter()
            .filter(|spec| spec.name == process);
        // A third spec has only the profiles.
        let mut specs = Vec::from_iter(specs.take(2).cloned());
        for spec in &mut specs {
            spec.name.clone_from(&name);
            if let Some(endpoint) = spec.local_endpoint_mut(&name) {
                (endpoint.metrics, endpoint.pprof) = (Vec::new(), Vec::new());
            }
        }
        if !specs.iter().any(ComponentSpec::is_local_endpoint) {
            entry["metrics"] = Value::Null;
        }
        let specs = read_entry(&entry, &FileAccess::none(), specs)?.specs;
        self.recorder
            .set_fact(alias_key(&name), Value::from(process).to_string());
        Ok(specs)
    }

    /// Applies the rules of `call.fetch` or `call.fetch-url`. Returns `None` if neither could send the requests.
    fn authorize_as_fetch(&self, spec: &ComponentSpec) -> Option<Result<(), Failure>> {
        let endpoint = match &spec.source {
            Source::Endpoint(endpoint) if endpoint.service_account.is_none() => endpoint,
            _ => return None,
        };
        let path = &endpoint.path;
        let (resource, object) = match (&endpoint.address, &endpoint.tls) {
            (
                Address::Host(authority),
                None
                | Some(Verification::Verify {
                    ca: None,
                    server_name: None,
                }),
            ) => {
                let scheme = endpoint.tls.as_ref().map_or("http", |_| "https");
                let url = format!("{scheme}://{authority}{path}");
                return Some(UrlFetch::authorized_uri(&url, &self.benchmark).map(drop));
            }
            (Address::Service { name, .. }, None | Some(Verification::Skip)) => ("services", name),
            (Address::Pod { name, .. }, None | Some(Verification::Skip)) => ("pods", name),
            _ => return None,
        };
        let path = format!(
            "/api/v1/namespaces/{}/{resource}/{}/proxy{path}",
            object.namespace, object.name
        );
        let result = self.session.authorize_raw(&RawRequest::Get(path));
        Some(result.map_err(to_plugin_failure))
    }

    /// A port forward also reaches the ports that are bound to loopback, which a third-party plugin's grant does not cover.
    fn declare_or_disable_port_forward(&self, spec: &mut ComponentSpec) {
        let Source::Endpoint(endpoint) = &mut spec.source else {
            return;
        };
        if !self.benchmark.plugin.is_trusted() {
            endpoint.pod_access = PodAccess::Proxy;
        } else if let Address::Service { name, .. } | Address::Pod { name, .. } = &endpoint.address
        {
            let path = format!(
                "/api/v1/namespaces/{}/pods/{}/portforward",
                name.namespace, name.name
            );
            for method in ["GET", "POST"] {
                self.guard
                    .declarations()
                    .intents
                    .optional_mut()
                    .add_http(method, &path, None);
            }
        }
    }
}

/// Removes a key that an entry of `observe` does not have.
fn take_key<T: DeserializeOwned>(entry: &mut Value, key: &str) -> Result<Option<T>, Failure> {
    let value = entry.as_object_mut().and_then(|keys| keys.remove(key));
    serde_json::from_value(value.unwrap_or_default()).map_err(|error| invalid(key, error))
}

fn read_entry(
    entry: &Value,
    files: &FileAccess,
    local: Vec<ComponentSpec>,
) -> Result<Components, Failure> {
    read_component(entry, files, local).map_err(|mut error| {
        let problem = error.problems.swap_remove(0);
        invalid(&problem.path, problem.message)
    })
}

fn invalid(key: &str, message: impl std::fmt::Display) -> Failure {
    Failure {
        hints: vec![("key".to_owned(), key.to_owned()).into()],
        ..failure("invalid-config", message.to_string())
    }
}
