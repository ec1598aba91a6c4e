//! The resource requests and limits of runner pods: flags override the group's file, and defaults fill the gaps.

use std::str::FromStr;

use anyhow::bail;
use kperf_formats::quantity::parse_milli;
use serde_json::Value;

const REQUESTS: &str = "requests";
const LIMITS: &str = "limits";
/// A ResourceQuota on CPU or memory rejects pods without requests, and such pods are the first to be starved or
/// evicted. There are no default limits, because CPU throttling would distort the measured latencies.
const DEFAULT_REQUESTS: [(&str, &str); 2] = [("cpu", "100m"), ("memory", "128Mi")];

/// The value of `--runner-requests` or `--runner-limits`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResourceList {
    /// `none`: removes all entries.
    Empty,
    /// Resource names with their quantities. Other resources keep their entries.
    Quantities(Vec<(String, String)>),
}

impl FromStr for ResourceList {
    type Err = String;

    /// Uses the syntax of `kubectl set resources`.
    fn from_str(text: &str) -> Result<Self, String> {
        if text == "none" {
            return Ok(Self::Empty);
        }
        let mut quantities = Vec::new();
        for entry in text.split(',') {
            let Some((name, quantity)) = entry.split_once('=').filter(|(name, _)| !name.is_empty())
            else {
                return Err(
                    "expected RESOURCE=QUANTITY pairs such as cpu=500m,memory=256Mi, or none"
                        .to_owned(),
                );
            };
            if parse_milli(&quantity.into()).is_none_or(i64::is_negative) {
                return Err(format!(
                    "invalid quantity {quantity:?} for {name}: expected a value such as 2, 500m or 256Mi"
                ));
            }
            quantities.push((name.to_owned(), quantity.to_owned()));
        }
        Ok(Self::Quantities(quantities))
    }
}

/// The resources that flags set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceOverrides {
    pub requests: Option<ResourceList>,
    pub limits: Option<ResourceList>,
}

impl ResourceOverrides {
    /// Returns the `resources` of the runners' container, or null if it has none. `from_file` is the mapping in the
    /// group's file, or null.
    pub fn resolve(&self, from_file: &Value) -> anyhow::Result<Value> {
        self.merge(from_file, &DEFAULT_REQUESTS)
    }

    /// Like [`Self::resolve`], without the default requests.
    pub fn resolve_explicit(&self, from_file: &Value) -> anyhow::Result<Value> {
        self.merge(from_file, &[])
    }

    fn merge(&self, from_file: &Value, default_requests: &[(&str, &str)]) -> anyhow::Result<Value> {
        let mut resources = Value::Object(from_file.as_object().cloned().unwrap_or_default());
        let mut overridden = Vec::new();
        for (section, list) in [(REQUESTS, &self.requests), (LIMITS, &self.limits)] {
            match list {
                None => {}
                Some(ResourceList::Empty) => remove_section(&mut resources, section),
                Some(ResourceList::Quantities(quantities)) => {
                    for (name, quantity) in quantities {
                        set_quantity(&mut resources, section, name, quantity)?;
                        overridden.push(name.as_str());
                    }
                }
            }
        }
        for name in overridden {
            check_request_within_limit(&resources, name)?;
        }
        if self.requests != Some(ResourceList::Empty) {
            for &(name, quantity) in default_requests {
                // Kubernetes uses the limit as the request if there is only a limit. A default could exceed it.
                if resources[REQUESTS][name].is_null() && resources[LIMITS][name].is_null() {
                    set_quantity(&mut resources, REQUESTS, name, quantity)?;
                }
            }
        }
        let is_empty = resources
            .as_object()
            .is_some_and(|sections| sections.is_empty());
        Ok(if is_empty { Value::Null } else { resources })
    }
}

fn remove_section(resources: &mut Value, section: &str) {
    if let Some(sections) = resources.as_object_mut() {
        sections.remove(section);
    }
}

fn set_quantity(
    resources: &mut Value,
    section: &str,
    name: &str,
    quantity: &str,
) -> anyhow::Result<()> {
    let quantities = &mut resources[section];
    if !quantities.is_null() && !quantities.is_object() {
        bail!("`resources.{section}` must be a mapping, such as {{cpu: 500m, memory: 256Mi}}");
    }
    quantities[name] = quantity.into();
    Ok(())
}

fn check_request_within_limit(resources: &Value, name: &str) -> anyhow::Result<()> {
    let (request, limit) = (&resources[REQUESTS][name], &resources[LIMITS][name]);
    if let (Some(request_milli), Some(limit_milli)) = (parse_milli(request), parse_milli(limit))
        && request_milli > limit_milli
    {
        bail!(
            "the runners' {name} request {request} exceeds their limit {limit}; lower it with --runner-requests, or \
             raise the limit with --runner-limits"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests;
