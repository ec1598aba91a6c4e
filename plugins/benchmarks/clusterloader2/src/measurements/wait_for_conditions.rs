//! `WaitForGenericK8sObjects`: waits for objects of any kind to reach given conditions.

use kperf_sdk::benchmark::prelude::*;
use workload::tracked_objects::capture;

use super::{MINUTE, Selector};
use crate::execute::{DefaultNamespaces, Execution, StepError, TrackerSet, WaitProgress};
use crate::test_config::decode::Fields;

#[derive(Clone, Debug)]
pub struct WaitParams {
    kind: Kind,
    scope: ObjectScope,
    labels: String,
    /// Conditions, such as `Ready=True`, that make an object count as successful.
    successful: Vec<String>,
    failed: Vec<String>,
    /// Minimum number of objects that must be successful or failed. Without conditions, the minimum number that must
    /// exist.
    min_count: u32,
    max_failed: u32,
    timeout_ns: u64,
}

/// The namespaces in which objects are counted.
#[derive(Clone, Debug, PartialEq, Eq)]
enum ObjectScope {
    /// Only cluster-scoped objects.
    Cluster,
    AllNamespaces,
    /// `<prefix>-<first>` to `<prefix>-<last>`.
    Range {
        /// The prefix of the test's namespaces if `None`.
        prefix: Option<String>,
        first: u32,
        last: u32,
    },
}

impl ObjectScope {
    fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let has_range = fields.has("namespaceRange");
        let range = fields.object("namespaceRange")?;
        let mut range = Fields::from_params(&range, fields.field_path("namespaceRange"));
        let scope = if !has_range {
            Self::Cluster
        } else if range.boolean("allNamespaces")? == Some(true) {
            Self::AllNamespaces
        } else {
            match range.string("prefix")? {
                Some(prefix) if prefix.is_empty() => Self::Cluster,
                prefix => Self::Range {
                    prefix,
                    first: range.required("min", Fields::count)?,
                    last: range.required("max", Fields::count)?,
                },
            }
        };
        range.ignore_remaining();
        fields.finish_nested(range);
        Ok(scope)
    }
}

impl WaitParams {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let group = fields.string("objectGroup")?.unwrap_or_default();
        let version = fields.required_string("objectVersion")?;
        let api_version = match &*group {
            "" => version,
            group => format!("{group}/{version}"),
        };
        // `refreshInterval` has no effect because the objects are watched, not polled.
        fields.take("refreshInterval");
        Ok(Self {
            kind: Kind::new(api_version, fields.required_string("objectResource")?),
            scope: ObjectScope::read(fields)?,
            labels: fields.string("labelSelector")?.unwrap_or_default(),
            successful: fields.strings("successfulConditions")?,
            failed: fields.strings("failedConditions")?,
            min_count: fields.required("minDesiredObjectCount", Fields::count)?,
            max_failed: fields.count("maxFailedObjectCount")?.unwrap_or(0),
            timeout_ns: fields.duration_ns("timeout")?.unwrap_or(30 * MINUTE),
        })
    }

    /// Returns the kind and the namespace to declare in a dry run: an empty name for a cluster-wide watch, or `None` for
    /// the namespaces of the test.
    pub(super) fn watch(&self) -> (Kind, Option<&str>) {
        let is_cluster_wide = !matches!(self.scope, ObjectScope::Range { .. });
        (self.kind.clone(), is_cluster_wide.then_some(""))
    }

    pub(super) async fn wait(&self, execution: &mut Execution<'_>) -> Result<(), StepError> {
        let selector = Selector {
            labels: self.labels.clone(),
            ..Selector::default()
        };
        let namespaces: Vec<String> = match &self.scope {
            ObjectScope::Cluster | ObjectScope::AllNamespaces => vec![String::new()],
            ObjectScope::Range {
                prefix,
                first,
                last,
            } => {
                let prefix = prefix.as_ref().unwrap_or(&execution.shared.test.prefix);
                (*first..=*last)
                    .map(|number| format!("{prefix}-{number}"))
                    .collect()
            }
        };
        let objects =
            TrackerSet::start(&selector, &DefaultNamespaces::only(namespaces), |scope| {
                TrackerSet::options_with_deletion(
                    "WaitForGenericK8sObjects",
                    self.kind.clone(),
                    scope,
                )
                .capture("/status/conditions")
            })?;
        let (min_count, is_cluster_scoped) = (self.min_count, self.scope == ObjectScope::Cluster);
        let description = match is_cluster_scoped {
            true => format!("cluster-scoped {}", self.kind.kind),
            false => self.kind.kind.clone(),
        };
        let mut failed = 0;
        execution
            .wait(self.timeout_ns, |_| {
                let (mut total, mut successful) = (0, 0);
                failed = 0;
                objects.for_each_present(|object| {
                    if is_cluster_scoped && !object.namespace.is_empty() {
                        return;
                    }
                    total += 1;
                    let is_listed =
                        |condition: &String| self.successful.contains(condition) || self.failed.contains(condition);
                    // The first of the object's conditions that is in either list decides.
                    match captured(object).find(is_listed) {
                        Some(condition) if self.successful.contains(&condition) => successful += 1,
                        Some(_) => failed += 1,
                        None => {}
                    }
                });
                let reached = match (&*self.successful, &*self.failed) {
                    ([], []) => total,
                    _ => successful + failed,
                };
                Ok((reached < min_count).then(|| WaitProgress {
                    done: reached.into(),
                    total: min_count.into(),
                    reason: format!(
                        "{description}: {total} found, {successful} successful, {failed} failed; expected at least {min_count} successful or failed (or found, if no conditions are configured)"
                    ),
                }))
            })
            .await?;
        if failed > self.max_failed {
            let message = format!(
                "{description}: {failed} failed, which exceeds maxFailedObjectCount ({})",
                self.max_failed
            );
            return Err(StepError::Failed(message));
        }
        Ok(())
    }
}

/// Returns the conditions in a tracked object's first capture, formatted as `Ready=True`.
pub(super) fn captured(object: &ObjectRecord) -> impl Iterator<Item = String> {
    let conditions: Vec<Value> = serde_json::from_value(capture(object, 0)).unwrap_or_default();
    conditions.into_iter().map(|condition| {
        let string_field = |key: &str| condition.get(key).and_then(Value::as_str).unwrap_or("");
        format!("{}={}", string_field("type"), string_field("status"))
    })
}
