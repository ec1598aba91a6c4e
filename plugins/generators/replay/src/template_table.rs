//! Declares the request templates of a replay, and finds the template of each request.
//!
//! A template is declared for each shape: the method, the masked path and the other properties that the requests of a series
//! share. Shapes that appear only later in a long log use a fallback template for their verb.
//!
//! The host reports results by user through the template hint `user`, so each reported user has its own templates.
//! Expected statuses also belong to a template, so a request with a recorded error uses a copy of its template. The copy
//! has the same series.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use kperf_sdk::generator::prelude::*;

use crate::{
    ordered_requests::{Log, MAX_SHAPES},
    request_rewrite::{Request, RequestShape},
};

/// Maximum number of users that are reported individually. A cluster has one user per node.
const MAX_REPORTED_USERS: usize = 50;
/// The limit on the templates of all users of a long log. Users that the configuration names may exceed it. Each of
/// these users needs a template for every request type, and each template costs the host several KiB.
const MAX_USER_TEMPLATES: usize = 2_000;
/// The number of copies that expect an error. With [`MAX_SHAPES`], it stays below the host's limit on templates.
const MAX_ERROR_TEMPLATES: usize = 2_000;
/// The number of warnings that the host reports for one generator.
const MAX_WARNINGS: usize = 10;
/// The name under which all further users are reported.
const OTHER_USERS: &str = "(other)";

type TemplateIds = BTreeMap<RequestShape, TemplateId>;

#[derive(Default)]
pub(crate) struct TemplateTable {
    by_user: BTreeMap<String, TemplateIds>,
    /// The templates for requests whose user has none of its own.
    shared: TemplateIds,
    /// The copies of templates that also expect an error status.
    by_error: BTreeMap<(TemplateId, u16), TemplateId>,
}

impl TemplateTable {
    /// The first template carries the `warnings` about the configuration.
    pub(crate) fn declare(
        log: &Log,
        warnings: &[String],
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let mut declared = BTreeMap::new();
        let mut warnings = warnings.iter().take(MAX_WARNINGS);
        let mut table = Self::declare_shapes(log, |mut template| {
            for warning in warnings.by_ref() {
                template = template.hint("config-warning", warning);
            }
            let id = templates.add(template.clone());
            declared.insert(id, template);
            id
        })?;
        let errors: BTreeSet<(u16, TemplateId)> = log
            .pending()
            .filter_map(|request| Some((request.expected_error?, table.find_shape(request)?)))
            .collect();
        for (status, id) in errors.into_iter().take(MAX_ERROR_TEMPLATES) {
            if let Some(template) = declared.get(&id) {
                let copy = template.clone().expect((200..300).chain([status]));
                table.by_error.insert((id, status), templates.add(copy));
            }
        }
        Ok(table)
    }

    fn declare_shapes(
        log: &Log,
        mut add: impl FnMut(Template) -> TemplateId,
    ) -> Result<Self, Failure> {
        let rules = &log.rules;
        let shapes = log.shapes()?;
        let has_too_many = shapes.len() > MAX_SHAPES;
        if has_too_many && rules.impersonate {
            return Err(Failure::invalid_config(
                "impersonate",
                format!(
                    "{} exceeds the limit of {MAX_SHAPES} distinct combinations of user and request type; replay fewer users or a shorter part of the log, or disable `impersonate`",
                    rules.log
                ),
            ));
        }
        let mut shapes: Vec<RequestShape> = shapes.into_iter().take(MAX_SHAPES).collect();
        if !rules.impersonate && (!log.is_fully_read() || has_too_many) {
            shapes.extend(RequestShape::all_fallbacks(rules.writes));
        }
        let users = reported_users(log);
        // With impersonation, each shape already belongs to one user.
        let impersonated: BTreeSet<String> = users
            .iter()
            .map(|(user, _)| rules.rename.user(user))
            .collect();
        let mut table = Self::default();
        for shape in &shapes {
            let user = shape.user.as_ref().map(|user| user.name.as_str());
            let user = user.filter(|user| impersonated.contains(*user));
            let user = user.or((!users.is_empty()).then_some(OTHER_USERS));
            table
                .shared
                .insert(shape.clone(), add(template(shape, user)));
        }
        if !rules.impersonate {
            table.declare_user_shapes(log, &shapes, users, add);
        }
        Ok(table)
    }

    /// Gives each of the `users` its own templates, as far as the limits allow. The other users keep the shared templates.
    fn declare_user_shapes<'a>(
        &mut self,
        log: &Log,
        shapes: &'a [RequestShape],
        users: Vec<(&str, BTreeSet<&'a RequestShape>)>,
        mut add: impl FnMut(Template) -> TemplateId,
    ) {
        let mut capacity = MAX_SHAPES.saturating_sub(shapes.len());
        for (user, mut own_shapes) in users {
            if !log.is_fully_read() {
                let is_named = log.rules.users.named_users().any(|named| named == user);
                if !is_named && (self.by_user.len() + 1) * shapes.len() > MAX_USER_TEMPLATES {
                    continue;
                }
                // Any user may send any kind of request later.
                own_shapes = shapes.iter().collect();
            }
            let Some(remaining) = capacity.checked_sub(own_shapes.len()) else {
                continue;
            };
            capacity = remaining;
            let ids = own_shapes
                .into_iter()
                .map(|shape| (shape.clone(), add(template(shape, Some(user)))));
            self.by_user.insert(user.to_owned(), ids.collect());
        }
    }

    pub(crate) fn find(&self, request: &Request) -> Option<TemplateId> {
        let id = self.find_shape(request)?;
        let copy = request
            .expected_error
            .and_then(|status| self.by_error.get(&(id, status)));
        Some(copy.copied().unwrap_or(id))
    }

    fn find_shape(&self, request: &Request) -> Option<TemplateId> {
        let mut tables = self
            .by_user
            .get(&request.user)
            .into_iter()
            .chain([&self.shared]);
        let exact = tables.clone().find_map(|ids| ids.get(&request.shape));
        exact
            .or_else(|| tables.find_map(|ids| ids.get(&request.shape.fallback())))
            .copied()
    }
}

/// Returns the users to report individually, with the shapes of their requests so far. Users that the configuration
/// names come first, and then the users with the most requests after scaling.
fn reported_users(log: &Log) -> Vec<(&str, BTreeSet<&RequestShape>)> {
    let selection = &log.rules.users;
    let named: BTreeSet<&str> = selection.named_users().collect();
    let mut users: BTreeMap<&str, (u64, BTreeSet<&RequestShape>)> = named
        .iter()
        .map(|user| (*user, Default::default()))
        .collect();
    for request in log.pending().filter(|request| !request.user.is_empty()) {
        let (count, shapes) = users.entry(&request.user).or_default();
        *count += 1;
        shapes.insert(&request.shape);
    }
    let mut users: Vec<_> = users.into_iter().collect();
    users.sort_by_cached_key(|(user, (count, _))| {
        let factor = selection.scale(user).unwrap_or(1.0);
        Reverse((named.contains(user), (*count as f64 * factor) as u64))
    });
    let users = users.into_iter().take(MAX_REPORTED_USERS);
    users.map(|(user, (_, shapes))| (user, shapes)).collect()
}

fn template(shape: &RequestShape, reported_user: Option<&str>) -> Template {
    let series = format!("{} {}", shape.verb, shape.path);
    let mut template = match shape.verb {
        // Only a default: each watch request sets its own duration.
        "WATCH" => Template::watch(series, &shape.path, Duration::from_secs(1)),
        _ => Template::new(series, shape.method, &shape.path),
    };
    if !shape.content_type.is_empty() {
        template = template.header("content-type", shape.content_type);
    }
    if let Some(user) = reported_user {
        template = template.hint("user", user);
    }
    let Some(user) = &shape.user else {
        return template;
    };
    // The server adds `system:authenticated` automatically.
    let groups = user
        .groups
        .iter()
        .filter(|group| *group != "system:authenticated");
    groups.fold(
        template.header("impersonate-user", &user.name),
        |template, group| template.header("impersonate-group", group),
    )
}
