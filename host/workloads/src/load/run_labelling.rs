//! Adds the run label to the objects that a generator creates, and records their resources for the cleanup. An apply or
//! an update gets no label. Its object is recorded if the server has created it, and labelled after the measurement.
//!
//! A generator that only reads or deletes is not wrapped. The requests of a generator that only updates or patches are
//! not inspected: the engine reports the rare response `201 Created`. A collection is recorded when a request has
//! finished, so the cleanup never searches a path that the server rejected.
//!
//! An *upsert* is an apply or an update, which creates its object if that is missing. An *untracked* object has no run
//! label, so the cleanup cannot find it. The *ledger* is the run's record of the collections that the cleanup searches.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use http::{
    Method,
    header::{CONTENT_TYPE, USER_AGENT},
};
use kperf_cluster::{
    RunId,
    access::{
        authorization_gate::Gate,
        field_managers,
        ledger::{Creations, Writer},
        load_objects::{Collection, Effect, add_resource},
        request_body::{Labeller, with_field_manager},
        upserts::{UpsertResult, UpsertTarget},
    },
    api::FIELD_MANAGER,
};
use kperf_engine::request::{
    ApiPath, Batch, Creation, NextStep, Outcomes, Source, SourceError, StepOutcome, Template,
};
use kperf_input::profile::RunScope;

pub(super) fn may_create(template: &Template) -> bool {
    matches!(template.method, Method::POST | Method::PUT | Method::PATCH)
}

/// Wraps `source` if it can create objects.
pub(super) fn track(
    source: Box<dyn Source>,
    scope: &RunScope,
    gate: &Arc<Gate>,
) -> Box<dyn Source> {
    let sends = |method: Method| {
        source
            .templates()
            .iter()
            .any(|template| template.method == method)
    };
    let creates = source.templates().iter().any(may_create);
    {
        let mut objects = gate.load_objects();
        objects.expects_deletions |= sends(Method::DELETE);
        objects.may_patch |= sends(Method::PATCH);
        objects.may_create |= creates;
    }
    match scope.run().parse::<RunId>() {
        Ok(run) if creates => {
            let tracker = Tracker {
                labeller: Labeller::new(&run),
                run,
                run_namespace: scope.default_namespace(),
                field_manager: (gate.load_objects().field_manager.clone())
                    .unwrap_or_else(|| FIELD_MANAGER.to_owned()),
                gate: Arc::clone(gate),
            };
            Box::new(TrackedSource::new(source, tracker))
        }
        _ => source,
    }
}

struct TrackedSource {
    source: Box<dyn Source>,
    tracker: Tracker,
    /// The source's templates, with labelled default bodies.
    templates: Vec<Template>,
    states: Vec<TemplateState>,
    inspects_requests: bool,
}

struct Tracker {
    labeller: Labeller,
    run: RunId,
    run_namespace: String,
    /// The field manager that results from the load's user agent.
    field_manager: String,
    gate: Arc<Gate>,
}

/// The requests of one template so far.
struct TemplateState {
    method: Method,
    is_apply: bool,
    default_path: String,
    /// The default body as the generator wrote it.
    default_body: Bytes,
    /// The engine's default body, if it has labels that `default_body` lacks.
    edited_body: Option<Bytes>,
    /// The field manager that results from the template's own user agent.
    field_manager: Option<String>,
    /// The result for the latest path. Most requests repeat the path.
    latest: Option<InspectedPath>,
    /// The collection of the latest request without the label, so that most requests take no lock.
    recorded: Option<Collection>,
    /// The path of the latest request that created a labelled object, so that most responses are not parsed.
    created_path: Option<String>,
    /// The latest collection that was added to the cleanup scope, so that most requests take no lock.
    scope_collection: Option<Collection>,
    /// The collection in which the latest apply or update has created an object.
    upsert_collection: Option<Collection>,
    /// Whether any request had the run label.
    has_label: bool,
    /// Whether any apply or update outside the run's namespaces may have lacked the run label.
    has_unlabelled_upserts: bool,
    /// Numbers of requests that may create an object with and without the label, minus the objects counted so far.
    labelled: u64,
    untracked: u64,
    /// The resources of the untracked requests since the last created object.
    untracked_resources: BTreeSet<String>,
}

struct InspectedPath {
    /// Empty for the default path.
    path: Vec<u8>,
    effect: Effect,
    /// The request's field manager, if a cleanup would not recognise it.
    custom_manager: Option<String>,
}

impl TrackedSource {
    fn new(source: Box<dyn Source>, tracker: Tracker) -> Self {
        let mut templates = source.templates().to_vec();
        let mut states: Vec<_> = templates.iter().map(TemplateState::new).collect();
        let inspects_requests = states
            .iter()
            .any(|state| state.method == Method::POST || state.is_apply);
        for (template, state) in templates.iter_mut().zip(&mut states) {
            let effect = tracker.effect(&state.method, &state.default_path);
            if !inspects_requests || !state.is_inspected() {
                // The template stands for all of its requests.
                tracker.record_write(state, &effect, &template.body);
                if state.untracked > 0 {
                    // Its requests are not counted, so any number of them may create an untracked object.
                    state.untracked = u64::MAX;
                }
                state.has_unlabelled_upserts = state.method == Method::PUT;
            } else if let Effect::Create(collection) = &effect
                && !tracker.labeller.is_labelled(&template.body)
                && let Some(body) = tracker.labeller.label(&template.body, &collection.resource)
            {
                template.body = body.into();
                state.edited_body = Some(template.body.clone());
            }
        }
        Self {
            source,
            tracker,
            templates,
            states,
            inspects_requests,
        }
    }

    fn label(&mut self, batch: &mut Batch) {
        if self.inspects_requests {
            batch.replace_bodies(|template, path, body| {
                let state = self.states.get_mut(template as usize)?;
                self.tracker.inspect(state, path, body)
            });
        }
    }
}

impl TemplateState {
    fn new(template: &Template) -> Self {
        let content_type = template.headers.get(CONTENT_TYPE);
        let content_type = content_type.and_then(|value| value.to_str().ok());
        Self {
            method: template.method.clone(),
            is_apply: content_type.is_some_and(|value| value.contains("apply-patch")),
            default_path: template.path.as_str().to_owned(),
            default_body: template.body.clone(),
            edited_body: None,
            field_manager: (template.headers.get(USER_AGENT))
                .map(|agent| field_managers::from_user_agent(agent.as_bytes())),
            latest: None,
            recorded: None,
            created_path: None,
            scope_collection: None,
            upsert_collection: None,
            has_label: false,
            has_unlabelled_upserts: false,
            labelled: 0,
            untracked: 0,
            untracked_resources: BTreeSet::new(),
        }
    }

    /// Returns whether each request is inspected, provided that the source has a `POST` or an apply.
    fn is_inspected(&self) -> bool {
        matches!(self.method, Method::POST | Method::PUT) || self.is_apply
    }

    /// Counts a request that may create an object.
    fn add_request(&mut self, collection: &Collection, is_labelled: bool) {
        if is_labelled {
            self.has_label = true;
            self.labelled += 1;
            return;
        }
        if self.recorded.as_ref() != Some(collection) || self.untracked_resources.is_empty() {
            self.recorded = Some(collection.clone());
            add_resource(&mut self.untracked_resources, &collection.resource);
        }
        self.untracked += 1;
    }
}

impl Tracker {
    /// Ignores requests in the run's own namespaces, which are deleted with all their objects.
    fn effect(&self, method: &Method, path: &str) -> Effect {
        match Effect::from_request(method.as_str(), path) {
            Effect::Create(collection) | Effect::Upsert(collection)
                if collection.namespace == self.run_namespace
                    || self.gate.owns_namespace(&collection.namespace)
                    || self
                        .gate
                        .load_objects()
                        .containers
                        .namespaces
                        .contains(&collection.namespace) =>
            {
                Effect::None
            }
            effect => effect,
        }
    }

    fn manager(&self, state: &TemplateState, path: &str) -> String {
        field_managers::from_path(path)
            .or_else(|| state.field_manager.clone())
            .unwrap_or_else(|| self.field_manager.clone())
    }

    /// Returns the field manager of a request, if a cleanup would not recognise it.
    fn custom_manager(&self, state: &TemplateState, path: &str) -> Option<String> {
        let manager = self.manager(state, path);
        let is_known = manager == FIELD_MANAGER
            || (manager == self.field_manager && field_managers::is_default(&manager));
        (!is_known).then_some(manager)
    }

    fn inspect_path(&self, state: &TemplateState, path: &[u8]) -> InspectedPath {
        let text = match path {
            [] => state.default_path.as_str().into(),
            _ => String::from_utf8_lossy(path),
        };
        let effect = self.effect(&state.method, &text);
        let custom_manager = match effect {
            Effect::Create(_) | Effect::Upsert(_) => self.custom_manager(state, &text),
            Effect::None | Effect::Unknown => None,
        };
        InspectedPath {
            path: path.to_vec(),
            effect,
            custom_manager,
        }
    }

    /// Records a request, and returns its new body if it needs one. An empty `path` or `body` stands for the default.
    fn inspect(&self, state: &mut TemplateState, path: &[u8], body: &[u8]) -> Option<Vec<u8>> {
        if !state.is_inspected() {
            return None;
        }
        let inspected = match state.latest.take() {
            Some(latest) if latest.path == path => latest,
            _ => self.inspect_path(state, path),
        };
        let default_body = state.default_body.clone();
        let uses_edited_body = body.is_empty() && state.edited_body.is_some();
        let body = if body.is_empty() { &default_body } else { body };
        let mut new_body = None;
        if let Effect::Create(collection) = &inspected.effect {
            let was_labelled = uses_edited_body || self.labeller.is_labelled(body);
            if !was_labelled {
                new_body = self.labeller.label(body, &collection.resource);
            }
            let is_labelled = was_labelled || new_body.is_some();
            state.add_request(collection, is_labelled);
        } else {
            self.record_write(state, &inspected.effect, body);
            // The label must not reach an existing object, for example through a Binding.
            new_body = uses_edited_body.then(|| body.to_vec());
        }
        if let Some(manager) = &inspected.custom_manager {
            let edited_body = state.edited_body.as_deref().filter(|_| uses_edited_body);
            let sent = new_body.as_deref().or(edited_body).unwrap_or(body);
            if self.labeller.is_labelled(sent) {
                new_body = with_field_manager(sent, manager).or(new_body);
            }
        }
        state.latest = Some(inspected);
        new_body
    }

    /// Records a request that is not a plain creation.
    fn record_write(&self, state: &mut TemplateState, effect: &Effect, body: &[u8]) {
        match effect {
            Effect::None | Effect::Create(_) => {}
            Effect::Unknown => state.untracked += 1,
            Effect::Upsert(collection) if self.labeller.is_labelled(body) => {
                state.add_request(collection, true);
            }
            Effect::Upsert(collection) => {
                state.has_unlabelled_upserts = true;
                if state.method == Method::PUT && state.recorded.as_ref() != Some(collection) {
                    state.recorded = Some(collection.clone());
                    let mut objects = self.gate.load_objects();
                    if !objects.containers.defines(&collection.resource) {
                        add_resource(&mut objects.replaced, &collection.resource);
                    }
                }
            }
        }
    }

    /// Records the object of an apply or an update that may have created it. Returns false for any other request.
    fn record_upsert(&self, state: &mut TemplateState, path: &str, result: UpsertResult) -> bool {
        let name = ApiPath::parse(path).and_then(|path| path.name);
        let (Effect::Upsert(collection), Some(name)) = (self.effect(&state.method, path), name)
        else {
            return false;
        };
        // The deletion of the run's CRD needs no label, if the cleanup recognises the field manager.
        let has_own_definition =
            (self.gate.load_objects().containers).defines(&collection.resource);
        if has_own_definition && self.custom_manager(state, path).is_none() {
            return true;
        }
        let is_created = result == UpsertResult::Created;
        if is_created && state.upsert_collection.as_ref() != Some(&collection) {
            self.record(&collection, Creations::Accepted);
            state.upsert_collection = Some(collection.clone());
        }
        let resource = Arc::clone(&collection.resource);
        let target = UpsertTarget {
            run: self.run.clone(),
            collection,
            field_manager: self.manager(state, path),
        };
        let is_recorded = self.gate.ledger().upserts().record(target, name, result);
        if is_created {
            let mut objects = self.gate.load_objects();
            if is_recorded {
                objects.labelled_count += 1;
            } else {
                objects.untracked_count += 1;
                add_resource(&mut objects.untracked, resource);
            }
        }
        true
    }

    /// Adds the collection of a request to the ledger. A prefetched request may never be sent, so this happens later
    /// than [`Self::inspect`].
    fn record_pending(&self, state: &mut TemplateState, path: &str) {
        let has_path = |latest: &Collection| {
            ApiPath::parse(path).is_some_and(|path| {
                latest.namespace == path.namespace.unwrap_or_default()
                    && latest.resource.is(path.group, path.resource)
            })
        };
        if state.has_label
            && !state.scope_collection.as_ref().is_some_and(has_path)
            && let Effect::Create(collection) | Effect::Upsert(collection) =
                self.effect(&state.method, path)
        {
            self.record(&collection, Creations::Pending);
            state.scope_collection = Some(collection);
        }
    }

    fn record(
        &self,
        Collection {
            resource,
            namespace,
        }: &Collection,
        creations: Creations,
    ) {
        let ledger = self.gate.ledger();
        ledger.update(|ledger| ledger.record(Writer::Load, resource, namespace, creations));
    }

    fn record_denial(&self, state: &TemplateState, path: &str) {
        if state.has_label
            && let Effect::Create(collection) | Effect::Upsert(collection) =
                self.effect(&state.method, path)
        {
            self.record(&collection, Creations::Rejected);
        }
    }

    /// Records the collection of a finished request. Returns false if the request cannot have created a labelled object.
    fn record_collection(&self, state: &mut TemplateState, path: &str, is_certain: bool) -> bool {
        if !state.has_label || state.created_path.as_deref() == Some(path) {
            return state.has_label;
        }
        let (Effect::Create(collection) | Effect::Upsert(collection)) =
            self.effect(&state.method, path)
        else {
            return false;
        };
        self.record(
            &collection,
            if is_certain {
                Creations::Accepted
            } else {
                Creations::Possible
            },
        );
        if is_certain {
            state.created_path = Some(path.to_owned());
            add_resource(&mut self.gate.load_objects().labelled, &collection.resource);
        }
        true
    }
}

impl Source for TrackedSource {
    fn templates(&self) -> &[Template] {
        &self.templates
    }

    fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
        let mut batch = self.source.next(limit)?;
        self.label(&mut batch);
        Ok(batch)
    }

    fn wants_outcomes(&self) -> bool {
        self.source.wants_outcomes()
    }

    fn observe(&mut self, outcomes: Outcomes) -> Result<(), SourceError> {
        self.source.observe(outcomes)
    }

    fn owns_arrivals(&self) -> bool {
        self.source.owns_arrivals()
    }

    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, SourceError> {
        self.source.schedule(limit)
    }

    fn advance(&mut self, outcome: &StepOutcome<'_>) -> Result<NextStep, SourceError> {
        let mut next = self.source.advance(outcome)?;
        if let NextStep::Send { request, .. } = &mut next {
            self.label(request);
        }
        Ok(next)
    }

    fn take_counters(&mut self) -> Vec<(String, u64)> {
        self.source.take_counters()
    }

    /// Records what the engine knows about a request that may create an object, and counts the created objects.
    ///
    /// If a template has both labelled and untracked requests, an object may count as both.
    fn on_creation(&mut self, template: u32, path: &str, creation: Creation) {
        let Some(state) = self.states.get_mut(template as usize) else {
            return;
        };
        let is_certain = match creation {
            Creation::Pending => return self.tracker.record_pending(state, path),
            Creation::Forbidden => return self.tracker.record_denial(state, path),
            Creation::Possible => false,
            Creation::Certain => true,
        };
        let is_labelled =
            self.tracker.record_collection(state, path, is_certain) && state.labelled > 0;
        let result = match is_certain {
            true => UpsertResult::Created,
            false => UpsertResult::Unknown,
        };
        if state.has_unlabelled_upserts && self.tracker.record_upsert(state, path, result) {
            return;
        }
        if !is_certain || (!is_labelled && state.untracked == 0) {
            return;
        }
        let mut objects = self.tracker.gate.load_objects();
        if is_labelled {
            state.labelled -= 1;
            objects.labelled_count += 1;
        }
        if state.untracked > 0 {
            state.untracked -= 1;
            objects.untracked_count += 1;
            for resource in std::mem::take(&mut state.untracked_resources) {
                add_resource(&mut objects.untracked, resource);
            }
        }
    }
}
