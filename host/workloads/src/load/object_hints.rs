//! Derives from a generator's templates whether it creates objects, and its warnings about the load.
//!
//! A template describes one kind of request. A hint is a key and a value that the generator attaches to a template.

use std::collections::{BTreeMap, BTreeSet};

use http::{
    Method,
    header::{ACCEPT, USER_AGENT},
};
use kperf_cluster::server_metrics::is_extension_group;
use kperf_engine::request::{ApiPath, ExchangeKind};
use kperf_generator::Generator;
use kperf_input::{profile::ContentType, warning::Warning};

use super::{phases::PreparedPhase, preview::own_objects::is_change, run_labelling::may_create};

/// The value is a warning that applies if the requests are sent in more than one phase.
const REPEAT_WARNING_HINT: &str = "repeat-warning";
/// The value names a key of the generator's configuration that has no effect.
const CONFIG_WARNING_HINT: &str = "config-warning";
/// The requests address only objects that the generator has created. Only a built-in generator is believed.
const OWN_OBJECTS_HINT: &str = "own-objects";
const MAX_WARNING_BYTES: usize = 500;
const MAX_WARNINGS: usize = 10;

#[derive(Clone, Debug, Default)]
pub struct ObjectHints {
    pub may_create: bool,
    /// Whether the templates only read objects, create them, or change those that the generator has created.
    pub spares_existing_objects: bool,
    pub creates_pods: bool,
    pub has_watch: bool,
    pub expects_statuses: bool,
    /// Whether all templates have their own `User-Agent`.
    pub sets_user_agent: bool,
    /// Whether all templates have their own header `Accept` for JSON.
    accepts_only_json: bool,
    /// Whether all templates are for API groups that Kubernetes does not have.
    has_only_custom_groups: bool,
    /// The path of a template, and its warning.
    repeat_warnings: BTreeSet<(String, String)>,
    config_warnings: BTreeSet<String>,
}

impl ObjectHints {
    pub fn new(generator: &Generator) -> Self {
        // A workflow that creates and deletes its objects can reuse their names.
        let creates = generator.templates().iter().any(may_create);
        let mut templates = generator.templates().iter();
        let deletes = templates.any(|template| template.method == Method::DELETE);
        let repeat_warnings = generator
            .templates_with_hint(REPEAT_WARNING_HINT)
            .into_iter()
            .filter(|(template, _)| {
                // A repeated deletion gets 404, and a repeated creation gets 409.
                let (is_undone, repeat_status) = match template.method {
                    Method::DELETE => (creates, 404),
                    _ => (deletes, 409),
                };
                let expected = template.expect.as_ref();
                !is_undone && !expected.is_some_and(|statuses| statuses.contains(repeat_status))
            })
            .map(|(template, warning)| {
                let warning = kperf_text::one_line(warning, MAX_WARNING_BYTES);
                (template.path.path().to_owned(), warning)
            });
        let config_warnings = generator
            .templates_with_hint(CONFIG_WARNING_HINT)
            .into_iter()
            .map(|(_, warning)| kperf_text::one_line(warning, MAX_WARNING_BYTES))
            .take(MAX_WARNINGS);
        let own_templates = generator.templates_with_hint(OWN_OBJECTS_HINT);
        let own_changes = own_templates
            .iter()
            .filter(|(template, _)| is_change(template));
        let changes = generator
            .templates()
            .iter()
            .filter(|template| is_change(template));
        Self {
            may_create: creates,
            spares_existing_objects: own_changes.count() == changes.count(),
            creates_pods: generator.templates().iter().any(|template| {
                let path = ApiPath::parse(template.path.as_str());
                may_create(template)
                    && path.is_some_and(|path| {
                        (path.group, path.resource, path.subresource) == ("", "pods", "")
                    })
            }),
            expects_statuses: generator
                .templates()
                .iter()
                .any(|template| template.expect.is_some()),
            has_watch: generator
                .templates()
                .iter()
                .any(|template| matches!(template.kind, ExchangeKind::Watch { .. })),
            accepts_only_json: generator.templates().iter().all(|template| {
                let accept = template.headers.get(ACCEPT);
                accept.is_some_and(|value| value.as_bytes().starts_with(b"application/json"))
            }),
            has_only_custom_groups: generator.templates().iter().all(|template| {
                ApiPath::parse(template.path.as_str())
                    .is_some_and(|path| is_custom_group(path.group))
            }),
            sets_user_agent: (generator.templates().iter())
                .all(|template| template.headers.contains_key(USER_AGENT)),
            config_warnings: config_warnings.collect(),
            repeat_warnings: repeat_warnings.collect(),
        }
    }
}

/// The metrics APIs and many groups of OpenShift come from aggregated API servers, which support protobuf.
fn is_custom_group(group: &str) -> bool {
    is_extension_group(group)
        && !group.ends_with("metrics.k8s.io")
        && !group.ends_with(".openshift.io")
}

/// Returns the warnings of all generators. `is_repeated` is true if the whole load runs more than once.
pub fn warnings(phases: &[PreparedPhase], is_repeated: bool) -> Vec<Warning> {
    let repeated = repetition_warnings(phases, is_repeated).into_iter();
    let ignored = ignored_keys(phases).into_iter().map(Warning::Ignored);
    repeated.map(Warning::General).chain(ignored).collect()
}

fn ignored_keys(phases: &[PreparedPhase]) -> BTreeSet<String> {
    let mut warnings = BTreeSet::new();
    let is_json = |phase: &PreparedPhase| {
        let mut entries = phase.generators.iter();
        entries.all(|entry| entry.object_hints.accepts_only_json)
    };
    let are_all_json = phases.iter().all(is_json);
    for phase in phases {
        // Sequential phases share one content type.
        let is_unused = are_all_json || phase.own_connections.is_some() && is_json(phase);
        if phase.content_type != ContentType::Json && is_unused {
            warnings.insert(format!(
                "the content type `{}` has no effect on {}, because all its requests accept only JSON; \
                 remove their `capture` or their header `Accept`",
                phase.content_type.as_str(),
                phase.config.name
            ));
        }
        let is_custom =
            (phase.generators.iter()).all(|entry| entry.object_hints.has_only_custom_groups);
        if phase.content_type == ContentType::Protobuf && is_custom && !is_unused {
            warnings.insert(format!(
                "the content type `protobuf` has no effect on {}, because Kubernetes serves custom resources as JSON instead; use `json` or `cbor`",
                phase.config.name
            ));
        }
        for entry in &phase.generators {
            let messages = entry.object_hints.config_warnings.iter();
            warnings.extend(messages.map(|message| format!("{}: {message}", entry.location)));
            if entry.plugin.inspection().arrivals && phase.config.pacing.is_open_loop() {
                warnings.insert(format!(
                    "{}: `rate` has no effect, because the plugin schedules its own requests; remove the rate",
                    entry.location
                ));
            }
        }
    }
    warnings
}

/// Returns the warnings of the templates that are sent in more than one phase.
pub(super) fn repetition_warnings(phases: &[PreparedPhase], is_repeated: bool) -> BTreeSet<String> {
    let mut counts = BTreeMap::new();
    for phase in phases {
        let entries = phase.generators.iter();
        for key in entries.flat_map(|entry| &entry.object_hints.repeat_warnings) {
            let times_sent = 1 + usize::from(phase.warm_up.is_some());
            *counts.entry(key).or_insert(0) += times_sent;
        }
    }
    counts
        .into_iter()
        .filter(|(_, count)| is_repeated || *count > 1)
        .map(|((_, warning), _)| warning.clone())
        .take(MAX_WARNINGS)
        .collect()
}
