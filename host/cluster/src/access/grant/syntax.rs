//! Parsing and formatting of grants.

use std::{collections::BTreeSet, fmt, str::FromStr};

use super::{Grant, RUN_SCOPE, Verb};
use crate::api::{is_namespace_name, is_resource_name};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid grant {text:?}: {reason}; expected VERBS:RESOURCE[.GROUP][@NAMESPACE], for example list,watch:nodes or *:pods@kube-system"
)]
pub struct GrantError {
    text: String,
    reason: String,
}

impl FromStr for Grant {
    type Err = GrantError;

    fn from_str(text: &str) -> Result<Self, GrantError> {
        parse(text).map_err(|reason| GrantError {
            text: text.chars().take(200).collect(),
            reason,
        })
    }
}

fn parse(text: &str) -> Result<Grant, String> {
    let (verbs, rest) = text
        .split_once(':')
        .ok_or("missing ':' between verbs and resource")?;
    let verbs = if verbs == "*" {
        BTreeSet::new()
    } else {
        verbs.split(',').map(parse_verb).collect::<Result<_, _>>()?
    };
    let (rest, namespace) = match rest.split_once('@') {
        Some((_, "")) => {
            return Err("missing namespace after '@' (omit '@' for all namespaces)".into());
        }
        Some((_, namespace)) if namespace != RUN_SCOPE && !is_namespace_name(namespace) => {
            return Err(format!(
                "invalid namespace {namespace:?} (use a namespace name, or {RUN_SCOPE} for the run's namespaces)"
            ));
        }
        Some((rest, namespace)) => (rest, Some(namespace.to_owned())),
        None => (rest, None),
    };
    let (path, group) = match rest.split_once('.') {
        Some((_, "")) => return Err("missing group after '.' (omit '.' for the core group)".into()),
        Some((path, group)) => (path, group),
        None => (rest, ""),
    };
    let (resource, subresource) = match path.split_once('/') {
        Some((_, "")) => return Err("missing subresource after '/'".into()),
        Some((resource, subresource)) => (resource, subresource),
        None => (path, ""),
    };
    if resource.is_empty() {
        return Err("missing resource".into());
    }
    if (group, resource, namespace.as_deref()) == ("", "namespaces", Some(RUN_SCOPE)) {
        return Err(format!(
            "@{RUN_SCOPE} covers only the objects inside the run's namespaces"
        ));
    }
    for part in [resource, subresource] {
        if !part.is_empty() && part != "*" {
            validate_name(part)?;
        }
    }
    if !group.is_empty() && group != "*" {
        group.split('.').try_for_each(validate_name)?;
    }
    Ok(Grant {
        verbs,
        group: group.to_owned(),
        resource: resource.to_owned(),
        subresource: subresource.to_owned(),
        namespace,
        names: BTreeSet::new(),
    })
}

fn parse_verb(text: &str) -> Result<Verb, String> {
    Verb::ALL
        .into_iter()
        .chain([Verb::Impersonate])
        .find(|verb| verb.as_str() == text)
        .ok_or_else(|| {
            let names: Vec<&str> = Verb::ALL.iter().map(|verb| verb.as_str()).collect();
            format!(
                "unknown verb {text:?} (valid verbs: {} and *)",
                names.join(", ")
            )
        })
}

fn validate_name(text: &str) -> Result<(), String> {
    if is_resource_name(text) {
        Ok(())
    } else {
        Err(format!(
            "invalid resource or group name {text:?} (use lower-case letters, digits and '-'; resources are plural, such as pods)"
        ))
    }
}

impl TryFrom<String> for Grant {
    type Error = GrantError;

    fn try_from(text: String) -> Result<Self, GrantError> {
        text.parse()
    }
}

impl From<Grant> for String {
    fn from(grant: Grant) -> Self {
        grant.to_string()
    }
}

impl Grant {
    /// Describes the grant in English, for example `list and watch nodes in the whole cluster`.
    pub fn describe(&self) -> String {
        let verbs: Vec<&str> = self.verbs.iter().map(|verb| verb.as_str()).collect();
        let verbs = match verbs.as_slice() {
            [] => "do anything with".to_owned(),
            [verb] => (*verb).to_owned(),
            [first @ .., last] => format!("{} and {last}", first.join(", ")),
        };
        let group = match self.group.as_str() {
            "" | "*" => String::new(),
            group => format!(" ({group})"),
        };
        let resource = match self.resource.as_str() {
            "*" => "all resources",
            resource => resource,
        };
        let target = match self.subresource.as_str() {
            "" => format!("{resource}{group}"),
            "*" => format!("`status` and `scale` of {resource}{group}"),
            subresource => format!("`{subresource}` of {resource}{group}"),
        };
        match self.namespace() {
            Some(RUN_SCOPE) => format!("{verbs} {target} in the run's namespaces"),
            Some(namespace) => format!("{verbs} {target} in namespace {namespace}"),
            None => format!("{verbs} {target} in the whole cluster"),
        }
    }
}

/// The output contains only lower-case letters, digits and `*,:/.@-_`, so a quoted grant is safe to paste into a shell.
impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verbs: Vec<&str> = self.verbs.iter().map(|verb| verb.as_str()).collect();
        let wildcard = if verbs.is_empty() { "*" } else { "" };
        write!(f, "{wildcard}{}:{}", verbs.join(","), self.resource)?;
        if !self.subresource.is_empty() {
            write!(f, "/{}", self.subresource)?;
        }
        if !self.group.is_empty() {
            write!(f, ".{}", self.group)?;
        }
        match &self.namespace {
            Some(namespace) => write!(f, "@{namespace}"),
            None => Ok(()),
        }
    }
}
