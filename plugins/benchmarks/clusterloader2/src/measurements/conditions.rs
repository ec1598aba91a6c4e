//! `WaitForGenericK8sObjects`: waits for objects of any kind to reach given conditions.

use kperf_sdk::benchmark::prelude::*;
use workload::tracked::capture;

use super::{MINUTE, Selector};
use crate::cl2::decode::Fields;
use crate::execute::{Execution, Followed, Left, Namespaces, Trouble};

#[derive(Clone, Debug)]
pub struct Wanted {
    kind: Kind,
    place: Place,
    labels: String,
    /// Conditions, such as `Ready=True`, that make an object count as successful.
    done: Vec<String>,
    failed: Vec<String>,
    /// Minimum number of objects that must be successful or failed. Without conditions, the minimum number that must
    /// exist.
    least: u32,
    most_failed: u32,
    timeout_ns: u64,
}

/// The namespaces in which objects are counted.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Place {
    /// Only cluster-scoped objects.
    Cluster,
    Everywhere,
    /// `<prefix>-<first>` to `<prefix>-<last>`.
    Range {
        /// The prefix of the test's namespaces if `None`.
        prefix: Option<String>,
        first: u32,
        last: u32,
    },
}

impl Place {
    fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let is_given = fields.has("namespaceRange");
        let range = fields.object("namespaceRange")?;
        let mut range = Fields::of_params(&range, fields.path_of("namespaceRange"));
        let place = if !is_given {
            Self::Cluster
        } else if range.boolean("allNamespaces")? == Some(true) {
            Self::Everywhere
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
        range.ignore_rest();
        fields.finish_nested(range);
        Ok(place)
    }
}

impl Wanted {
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
            place: Place::read(fields)?,
            labels: fields.string("labelSelector")?.unwrap_or_default(),
            done: fields.strings("successfulConditions")?,
            failed: fields.strings("failedConditions")?,
            least: fields.required("minDesiredObjectCount", Fields::count)?,
            most_failed: fields.count("maxFailedObjectCount")?.unwrap_or(0),
            timeout_ns: fields.duration_ns("timeout")?.unwrap_or(30 * MINUTE),
        })
    }

    pub(super) async fn wait(&self, execution: &mut Execution<'_>) -> Result<(), Trouble> {
        let selector = Selector {
            labels: self.labels.clone(),
            ..Selector::default()
        };
        let namespaces: Vec<String> = match &self.place {
            Place::Cluster | Place::Everywhere => vec![String::new()],
            Place::Range {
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
        let objects = Followed::start(&selector, &Namespaces::only(namespaces), |scope| {
            Followed::present("WaitForGenericK8sObjects", self.kind.clone(), scope)
                .capture("/status/conditions")
        })?;
        let (least, is_of_cluster) = (self.least, self.place == Place::Cluster);
        let what = match is_of_cluster {
            true => format!("cluster-scoped {}", self.kind.kind),
            false => self.kind.kind.clone(),
        };
        let mut failed = 0;
        execution
            .wait(self.timeout_ns, |_| {
                let (mut there, mut done) = (0, 0);
                failed = 0;
                objects.for_each_present(|object| {
                    if is_of_cluster && !object.namespace.is_empty() {
                        return;
                    }
                    there += 1;
                    let is_wanted =
                        |one: &String| self.done.contains(one) || self.failed.contains(one);
                    // The first of the object's conditions that is in either list decides.
                    match of(object).find(is_wanted) {
                        Some(one) if self.done.contains(&one) => done += 1,
                        Some(_) => failed += 1,
                        None => {}
                    }
                });
                let reached = match (&*self.done, &*self.failed) {
                    ([], []) => there,
                    _ => done + failed,
                };
                Ok((reached < least).then(|| Left {
                    done: reached.into(),
                    all: least.into(),
                    why: format!(
                        "{what}: {there} found, {done} successful, {failed} failed; expected at least {least}"
                    ),
                }))
            })
            .await?;
        if failed > self.most_failed {
            let message = format!(
                "{what}: {failed} failed, which exceeds maxFailedObjectCount ({})",
                self.most_failed
            );
            return Err(Trouble::Step(message));
        }
        Ok(())
    }
}

/// Returns the conditions in a tracked object's first capture, formatted as `Ready=True`.
pub(super) fn of(object: &Tracked) -> impl Iterator<Item = String> {
    let conditions: Vec<Value> = serde_json::from_value(capture(object, 0)).unwrap_or_default();
    conditions.into_iter().map(|condition| {
        let text = |key: &str| condition.get(key).and_then(Value::as_str).unwrap_or("");
        format!("{}={}", text("type"), text("status"))
    })
}
