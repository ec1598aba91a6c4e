//! Renames namespaces, so that one cluster's log can be replayed against copies of its namespaces.

use std::{borrow::Cow, cell::Cell, collections::BTreeMap};

use kperf_sdk::Failure;

/// The first matching rule wins. The order is alphabetical, except that a rule precedes those that match all its names.
#[derive(Debug, Default)]
pub(crate) struct NamespaceRenamer(Vec<Rule>);

#[derive(Debug)]
struct Rule {
    /// The pattern as written.
    text: String,
    from: Pattern,
    to: Pattern,
    is_used: Cell<bool>,
}

/// A name with at most one `*`, which matches any text.
#[derive(Debug)]
struct Pattern {
    prefix: String,
    suffix: Option<String>,
}

impl Pattern {
    fn new(text: &str) -> Self {
        let (prefix, suffix) = match text.split_once('*') {
            Some((prefix, suffix)) => (prefix, Some(suffix.to_owned())),
            None => (text, None),
        };
        Self {
            prefix: prefix.to_owned(),
            suffix,
        }
    }

    /// Returns the text that `*` matches in `name`, or `None` if the pattern does not match.
    fn capture<'a>(&self, name: &'a str) -> Option<&'a str> {
        let rest = name.strip_prefix(&*self.prefix)?;
        match &self.suffix {
            Some(suffix) => rest.strip_suffix(&**suffix),
            None => rest.is_empty().then_some(""),
        }
    }
}

impl NamespaceRenamer {
    pub(crate) fn new(patterns: BTreeMap<String, String>) -> Result<Self, Failure> {
        let has_multiple_wildcards = |text: &str| text.matches('*').count() > 1;
        if let Some((from, to)) = patterns
            .iter()
            .find(|(from, to)| has_multiple_wildcards(from) || has_multiple_wildcards(to))
        {
            return Err(Failure::invalid_config(
                "namespaces",
                format!(
                    "invalid namespace mapping `{from}: {to}`: each side may contain at most one `*`"
                ),
            ));
        }
        let mut rules = Vec::<Rule>::with_capacity(patterns.len());
        for (text, to) in patterns {
            let broader = rules
                .iter()
                .position(|rule| rule.from.capture(&text).is_some());
            let rule = Rule {
                from: Pattern::new(&text),
                to: Pattern::new(&to),
                text,
                is_used: Cell::new(false),
            };
            rules.insert(broader.unwrap_or(rules.len()), rule);
        }
        Ok(Self(rules))
    }

    /// Returns the patterns that have renamed nothing so far.
    pub(crate) fn unused_patterns(&self) -> impl Iterator<Item = &str> {
        let unused = self.0.iter().filter(|rule| !rule.is_used.get());
        unused.map(|rule| rule.text.as_str())
    }

    pub(crate) fn namespace<'a>(&self, name: &'a str) -> Cow<'a, str> {
        let renamed = self.0.iter().find_map(
            |Rule {
                 from, to, is_used, ..
             }| {
                let captured = from.capture(name)?;
                is_used.set(true);
                Some(match &to.suffix {
                    Some(suffix) => format!("{}{captured}{suffix}", to.prefix),
                    None => to.prefix.clone(),
                })
            },
        );
        renamed.map_or(Cow::Borrowed(name), Cow::Owned)
    }

    /// Renames a user or group, because the names of service accounts contain their namespace.
    pub(crate) fn user(&self, name: &str) -> String {
        let prefixes = ["system:serviceaccount:", "system:serviceaccounts:"];
        let split_prefix = |prefix| Some((prefix, name.strip_prefix(prefix)?));
        let Some((prefix, rest)) = prefixes.into_iter().find_map(split_prefix) else {
            return name.to_owned();
        };
        let (namespace, account) = rest.split_at(rest.find(':').unwrap_or(rest.len()));
        format!("{prefix}{}{account}", self.namespace(namespace))
    }

    pub(crate) fn path(&self, path: &str) -> String {
        let Some((before, rest)) = path
            .split_once("/namespaces/")
            .filter(|_| !self.0.is_empty())
        else {
            return path.to_owned();
        };
        let (name, after) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        format!("{before}/namespaces/{}{after}", self.namespace(name))
    }
}

#[cfg(test)]
mod tests;
