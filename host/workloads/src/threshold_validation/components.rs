//! Checks a threshold against the components that a run observes.

use kperf_cluster::observe::{ComponentSpec, Source};
use kperf_process::terminal::did_you_mean::closest_match;
use kperf_results::threshold::ThresholdSpec;
use run_result::names::metric;

/// Returns the reason why a threshold on components can never pass. The benchmark itself observes `plugin_components`.
pub fn component_problem(
    threshold: &ThresholdSpec,
    specs: &[ComponentSpec],
    plugin_components: &[String],
) -> Option<String> {
    let observed = specs.iter().map(|spec| &spec.name);
    let names: Vec<&String> = observed.clone().chain(plugin_components).collect();
    let problem = threshold
        .component_problem()
        .or_else(|| match threshold.label("component") {
            _ if names.is_empty() => {
                Some("the run observes no component; add `observe` or --observe".to_owned())
            }
            Some(wanted) if names.iter().all(|name| *name != wanted) => {
                let hint = suggest(wanted, &names);
                Some(format!("the run does not observe \"{wanted}\"; {hint}"))
            }
            wanted => observed
                .filter(|name| wanted.is_none_or(|wanted| wanted == *name))
                .find_map(|name| source_problem(threshold, name, specs)),
        });
    problem.map(|problem| kperf_text::line(&problem))
}

/// Returns the problem of a threshold on a growth, for a run that has no flow of objects.
pub(crate) fn growth_problem(threshold: &ThresholdSpec) -> Option<String> {
    let problem = "a growth is measured only by `run` of an operator file with `lifetime`";
    threshold.is_on_growth().then(|| problem.to_owned())
}

/// Returns a problem if no source of the component provides the threshold's metric.
fn source_problem(
    threshold: &ThresholdSpec,
    name: &str,
    specs: &[ComponentSpec],
) -> Option<String> {
    let mut specs = specs.iter().filter(|spec| spec.name == name);
    let problem = if threshold.is_on(metric::COMPONENT_OOM_KILLS) {
        let has_pods = specs.any(|spec| matches!(spec.source, Source::Kubelets(_)));
        (!has_pods).then(|| "needs `pods` to count OOM kills".to_owned())?
    } else {
        let wanted = threshold.label("metric")?;
        // The run selects the metrics of a local process that a threshold names.
        if threshold.label("component").is_some()
            && specs.clone().any(ComponentSpec::is_local_endpoint)
        {
            return None;
        }
        let selectors = specs.flat_map(ComponentSpec::metrics);
        let names: Vec<&String> = selectors.map(|selector| &selector.name).collect();
        let hint = suggest(wanted, &names);
        let is_missing = names.iter().all(|name| *name != wanted);
        is_missing.then(|| format!("has no \"{wanted}\" in its `metrics`; {hint}"))?
    };
    Some(format!("component \"{name}\" {problem}"))
}

fn suggest(wanted: &str, names: &[&String]) -> String {
    let mut names: Vec<&str> = names.iter().map(|name| name.as_str()).collect();
    names.dedup();
    match closest_match(wanted, names.iter().copied()) {
        Some(closest) => format!("did you mean \"{closest}\"?"),
        None if names.is_empty() => "add it, or select another `component`".to_owned(),
        None => format!("expected one of {}", names.join(", ")),
    }
}
