//! Runs ClusterLoader2 test configs, or a built-in workload if no test config is given. The benchmark's name
//! is `pod_startup_latency`.
//!
//! The input is a [`Config`]. The benchmark reports these results:
//!
//! | kind | name | labels |
//! | --- | --- | --- |
//! | distribution | `create_to_schedule`, `schedule_to_run`, `run_to_watch`, `schedule_to_watch`, `pod_startup`, and with the definition `watch-2026` also `create_to_run` | `measurement`, `test`, `definition`, `set` |
//! | metric, `objects` | `pods`: the number of pods observed | `measurement`, `test`, `definition`, `set` |
//! | metric, `objects` | `pods_without_times`: pods omitted from a distribution because a timestamp is missing; reported only if non-zero | the same, and `transition` |
//! | metric, `objects` | `objects_without_times`: the same for any objects, from the host | the distribution's labels, and `transition` |
//! | metric, `objects` | `pods_never_ran`: reported only if non-zero | `measurement`, `test`, `definition` |
//! | metric, `seconds` | `threshold` of `pod_startup` | `measurement`, `test`, `definition`, and `percentile` (`50`, `90`, `99`) |
//! | metric, `seconds` | `api_call_latency` of the measurement `APIResponsivenessPrometheus`, from the API servers' histograms | `measurement` (its `summaryName`), `test`, `verb`, `resource`, `subresource`, `scope`, `quantile` |
//! | metric, `requests` | `api_calls`, and its subset `api_calls_slow` | the same without `quantile` |
//! | metric, `seconds` | `timer` of the measurement `Timer` | `measurement`, `test`, `timer` |
//! | metric, its unit | `prometheus_query`: a query result of `GenericPrometheusQuery` | `measurement` (its `metricName`), `test`, `query`, and its dimensions |
//! | metric, `seconds` | `prometheus_latency`: percentiles of `NetworkProgrammingLatency`, `InClusterNetworkLatency`, `DnsLookupLatency` and others | `measurement`, `test`, `quantile` |
//! | metric, `cores` and `bytes` | `system_pod_cpu`, `system_pod_memory` of `TestMetrics` | `measurement`, `test`, `container`, `quantile` |
//! | metric, its unit | `network_performance` of `NetworkPerformanceMetrics` | `method`, `measurement`, `test`, `metric`, `value` |
//! | metric, `seconds` | `case`: time from the start of a step to the end of one of its measurements, for JUnit | `case` (the JUnit case name), `test` |
//! | metric, `ratio` and `seconds` | `api_availability`, `api_unavailable` (the maximum outage duration) of `APIAvailability` | `measurement`, `test` |
//! | distribution | of `JobLifecycleLatency`, `ResourceClaimAllocationLatency` and `ServiceCreationLatency`, named as in ClusterLoader2 | `method`, `measurement`, `test` |
//! | document | ClusterLoader2's summary file, for each measurement that is not a distribution ([`summary_files`]) | `test` |
//!
//! `measurement` is the identifier in the test config, and `test` is the config's name. `definition` is `api-2024` or
//! `watch-2026` (see [`measurements::pod_startup::transition_latencies`]). `set` is `Stateless`, `Stateful`, or empty for all
//! pods. Together these labels form ClusterLoader2's file name:
//! `<set>PodStartupLatency_<measurement>_<test>_<time>.json`. An empty set has an empty distribution, which
//! ClusterLoader2 writes as zeros.
//!
//! The benchmark fails if a percentile of `pod_startup` exceeds its threshold, a pod never ran, or an operation or step
//! failed. It is inconclusive if a threshold or a wait has no objects.
//!
//! Other differences from ClusterLoader2:
//!
//! - Rates do not drift.
//! - Pods are identified by UID rather than by name.
//! - `WaitForControlledPodsRunning` reads the controllers' status instead of counting pods.
//! - `Exec` blocks the other measurements of its step while its program runs.

pub mod builtin_workload;
pub mod config;
pub mod dry_run;
mod dry_run_preview;
mod execute;
pub mod measurements;
mod names;
pub mod phase_plan;
pub mod summary_files;
pub mod test_config;
mod unused_keys;

use std::sync::Arc;

use go_template::functions::cluster_loader::ReadFile;
use kperf_sdk::benchmark::prelude::*;
use kperf_sdk::random::{Random, digest};
use workload::{file_paths::parent_directory, unused_variables_warning};

use builtin_workload::ExistingNamespace;
use config::Config;
use test_config::file_loader::Sources;
use test_config::resolved::Test;

use crate::names::code;

struct ClusterLoader2;

impl Benchmark for ClusterLoader2 {
    type Config = Config;

    fn wanted_grants() -> Vec<String> {
        // Templates may create and watch objects of any kind. `*:*.*` does not cover secrets and RBAC.
        let objects = ["*:*.*", "*:secrets", "*:*.rbac.authorization.k8s.io"];
        // Measurements query kubelets and the control plane, and call services from their own pods.
        let subresources = [
            "get:nodes/proxy",
            "get:pods/proxy@kube-system",
            "create:pods/exec@cluster-loader",
        ];
        objects
            .into_iter()
            .chain(subresources)
            .map(str::to_owned)
            .collect()
    }

    fn run(context: RunContext, config: Config) -> Result<Verdict, Failure> {
        config.validate()?;
        let test = load_test(&context, &config)?;
        measurements::unsupported::check(
            &test,
            measurements::prometheus::is_prometheus_configured,
        )?;
        let unused_keys = unused_keys::warnings(&config, &test);
        workload::reject_ignored_input(
            &context,
            &[&test.ignored_input[..], &unused_keys].concat(),
        )?;
        if test.keeps_namespaces {
            workload::keep_objects();
        }
        for note in &test.notes {
            findings::warning(code::TEST_CONFIG, note);
        }
        for (note, subject) in &test.skipped_measurements {
            workload::warn_not_measured(subject, note);
        }
        measurements::prometheus::warn_if_not_configured(&test)?;
        measurements::warn_about_ssh_measurements(&test);
        measurements::report_timer_difference(&test);
        if test.delete_stale_namespaces {
            warn_about_stale_namespaces();
        }
        if context.dry_run {
            if workload::namespaces::existing(&context).is_some() {
                // As in the run, the host rejects every namespace other than that of `--namespace`.
                test.own_namespaces()
                    .try_for_each(|name| cluster::create_namespace(&name, &[]))?;
            }
            for line in dry_run::describe(&test, context.seed)? {
                run::progress(&line, 0, 0);
                findings::info(code::DRY_RUN, &line);
            }
            dry_run_preview::declare(&test, config.definition());
            return Ok(Verdict::passed("nothing was created"));
        }
        execute::run_test(&context, &config, &test)
    }
}

kperf_sdk::export_benchmark!(ClusterLoader2, name = "pod_startup_latency");

/// Returns `test-` followed by six characters derived from the run ID, so that two runs never share namespaces.
fn default_prefix(run_id: &str) -> String {
    let mut random = Random::new(digest(run_id.as_bytes()));
    let alphabet = b"bcdfghjklmnpqrstvwxz2456789";
    let suffix = (0..6).filter_map(|_| {
        let index = random.below(alphabet.len() as u64);
        alphabet
            .get(index as usize)
            .map(|&letter| char::from(letter))
    });
    format!("test-{}", suffix.collect::<String>())
}

/// Warns that `deleteStaleNamespaces` is ignored. ClusterLoader2 would delete namespaces named like `test-abc123-1`.
fn warn_about_stale_namespaces() {
    let is_stale = |namespace: &String| {
        let namespace: Value = serde_json::from_str(namespace).unwrap_or_default();
        let name = namespace.pointer("/metadata/name").and_then(Value::as_str);
        let parts: Vec<&str> = name.unwrap_or_default().split('-').collect();
        matches!(parts[..], ["test", _, number] if number.parse::<u64>().is_ok())
    };
    let stale = match cluster::list(&Kind::new("v1", "Namespace"), &Scope::everywhere()) {
        Ok(namespaces) => match namespaces.into_iter().filter(is_stale).count() {
            0 => return,
            count => {
                format!("stale namespaces from earlier tests remain in the cluster ({count} found)")
            }
        },
        Err(failure) => format!("cannot check for stale namespaces: {}", failure.message),
    };
    let message = format!(
        "namespace.deleteStaleNamespaces is ignored because a run deletes only its own objects; {stale}"
    );
    findings::warning(code::TEST_CONFIG, &message);
}

fn load_test(context: &RunContext, config: &Config) -> Result<Test, Failure> {
    let prefix = default_prefix(&context.run_id);
    let Some(path) = &config.test_config else {
        return load_builtin_workload(context, config, &prefix);
    };
    let read_file: Arc<ReadFile> =
        Arc::new(|path: &str| run::read_file(path).map_err(|failure| failure.message));
    let mut variables = config.overrides.clone();
    variables.insert("Nodes".to_owned(), Value::from(node_count(config)?));
    let directory = parent_directory(path);
    let name = path
        .rsplit_once('/')
        .map_or(path.as_str(), |(_, name)| name);
    let mut sources = Sources::new(read_file, directory, context.seed, variables);
    sources.skipped_steps.clone_from(&config.skip_steps);
    sources
        .skipped_measurements
        .clone_from(&config.skip_measurements);
    sources.client_qps = config.client_qps;
    let mut test = Test::load(&sources, name, &prefix)?;
    if context.dry_run {
        run::report_fact("renderedDigest", &sources.rendered_digest().to_string());
    }
    test.ignored_input.extend(check_variables(config, &sources));
    Ok(test)
}

/// Returns a message if no template uses a variable of `--set`.
fn check_variables(config: &Config, sources: &Sources) -> Option<String> {
    let used = sources.used_variables();
    // `ImageRegistry` needs no template, because measurements use it for their own pods.
    let (explicit, shared): (Vec<&String>, Vec<&String>) = config
        .overrides
        .keys()
        .partition(|name| config.explicit_overrides.contains(name) && *name != "ImageRegistry");
    // Variable files and the environment may serve other tests too.
    if let Some(message) = unused_variables_warning(shared.into_iter(), &used) {
        findings::info(code::UNUSED_VARIABLES, &message);
    }
    unused_variables_warning(explicit.into_iter(), &used)
}

fn load_builtin_workload(
    context: &RunContext,
    config: &Config,
    prefix: &str,
) -> Result<Test, Failure> {
    let existing = workload::namespaces::existing(context).map(|name| ExistingNamespace {
        name,
        run_id: &context.run_id,
    });
    let workload = config.workload.clone().unwrap_or_default();
    if existing.is_some() && workload.namespaces > 1 {
        let message = "workload.namespaces must be 1 with --namespace";
        return Err(Failure::invalid_config("workload.namespaces", message));
    }
    let files = builtin_workload::files(&workload, existing);
    let sources = Sources::new(files, "", context.seed, Default::default());
    let mut test = Test::load(&sources, builtin_workload::CONFIG_PATH, prefix)?;
    if existing.is_some() {
        // A test config cannot ask for zero namespaces.
        test.namespaces = 0;
    }
    Ok(test)
}

/// Returns the value of `.Nodes`: the configured number, else the number of schedulable untainted nodes, or 1 if
/// listing nodes is denied.
fn node_count(config: &Config) -> Result<u64, Failure> {
    if let Some(nodes) = config.nodes {
        return Ok(u64::from(nodes));
    }
    match cluster::list(&Kind::new("v1", "Node"), &Scope::everywhere()) {
        Ok(nodes) => Ok(nodes
            .iter()
            .filter(|node| is_schedulable_node(node))
            .count() as u64),
        Err(failure) if matches!(&*failure.code, "denied" | "forbidden") => {
            findings::info(
                code::NODES_NOT_COUNTED,
                "`.Nodes` is 1 in templates because this run has no permission to list nodes; set `nodes` to the node count",
            );
            Ok(1)
        }
        Err(failure) if failure.code == "too-large" => Err(Failure::invalid_config(
            "nodes",
            "cannot count the nodes: the node list is too large; set `nodes` to the node count",
        )),
        Err(failure) => Err(failure),
    }
}

fn is_schedulable_node(node: &str) -> bool {
    let node: Value = serde_json::from_str(node).unwrap_or_default();
    let field = |pointer: &str| node.pointer(pointer).unwrap_or(&Value::Null);
    measurements::is_schedulable(field("/spec"), field("/status/conditions"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_namespace_prefix_is_derived_from_run_id() {
        let prefix = default_prefix("7f3a");
        assert_eq!(prefix.len(), "test-".len() + 6);
        assert_eq!(prefix, default_prefix("7f3a"));
        assert_ne!(prefix, default_prefix("7f3b"));
    }
}
