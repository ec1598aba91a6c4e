//! A compiled spec: all its paths merged into one tree, so that each object is parsed once, and the checks on the
//! extracted values.
//!
//! Each distinct path, such as `/status/phase`, gets a *slot*: an index into the list of values that are extracted from an
//! object. Checks and captures refer to their values by slot.

use kperf_formats::json_pointer::{self, Selector};

use super::{
    error::TrackError,
    milestone_check::{CompiledCheck, ExpectedValue, Predicate},
    spec::{Check, Milestone, Op, TrackSpec},
};

/// Maximum number of milestones. Each milestone is one bit of a `u64`.
const MAX_MILESTONES: usize = 64;
/// Maximum number of captures, and of checks in one milestone.
const MAX_CAPTURES_OR_CHECKS: usize = 64;

/// The slots that every plan has. The slots of the spec follow them.
pub(crate) const UID: usize = 0;
pub(crate) const NAME: usize = 1;
pub(crate) const NAMESPACE: usize = 2;
pub(crate) const RESOURCE_VERSION: usize = 3;

/// A node in the tree of paths. If the node has a slot, the slot receives the JSON text of the value at this path.
#[derive(Debug, Default)]
pub(crate) struct Node {
    pub(crate) slot: Option<usize>,
    pub(crate) fields: Vec<(Box<str>, Node)>,
    /// Fields with numeric names, which also apply if the value is an array: the array index and the index into
    /// `fields`.
    pub(crate) elements: Vec<(usize, usize)>,
    pub(crate) selectors: Vec<KeySelector>,
}

/// Selects array elements by the value of one key.
#[derive(Debug)]
pub(crate) struct KeySelector {
    pub(crate) key: Box<str>,
    pub(crate) values: Vec<(Box<str>, Node)>,
}

impl Node {
    pub(crate) fn is_leaf(&self) -> bool {
        self.fields.is_empty() && self.selectors.is_empty()
    }

    fn field_child(&mut self, name: &str) -> &mut Self {
        let index = self.fields.iter().position(|(field, _)| **field == *name);
        let index = index.unwrap_or_else(|| {
            let index = self.fields.len();
            self.fields.push((name.into(), Self::default()));
            // RFC 6901: array indices have no leading zeros.
            if let Ok(element) = name.parse::<usize>()
                && element.to_string() == name
            {
                self.elements.push((element, index));
            }
            index
        });
        &mut self.fields[index].1
    }

    fn selected_child(&mut self, key: &str, value: &str) -> &mut Self {
        let selector = self
            .selectors
            .iter()
            .position(|selector| *selector.key == *key)
            .unwrap_or_else(|| {
                self.selectors.push(KeySelector {
                    key: key.into(),
                    values: Vec::new(),
                });
                self.selectors.len() - 1
            });
        let values = &mut self.selectors[selector].values;
        let index = values
            .iter()
            .position(|(existing, _)| **existing == *value)
            .unwrap_or_else(|| {
                values.push((value.into(), Self::default()));
                values.len() - 1
            });
        &mut values[index].1
    }
}

#[derive(Debug)]
pub(crate) struct CompiledMilestone {
    pub(crate) checks: Vec<CompiledCheck>,
    pub(crate) deleted: bool,
    /// The slot of the field in which the API records the time of the milestone.
    pub(crate) api_time: Option<usize>,
}

/// A compiled [`TrackSpec`].
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) root: Node,
    pub(crate) slot_count: usize,
    pub(crate) milestones: Vec<CompiledMilestone>,
    /// The slots whose latest values are stored with each object.
    pub(crate) captures: Vec<usize>,
    /// For pods: the slot of the scheduler's message about an unschedulable pod. The field is removed once the pod is
    /// scheduled.
    pub(crate) unschedulable_slot: Option<usize>,
}

impl Plan {
    pub(crate) fn compile(spec: &TrackSpec) -> Result<Self, TrackError> {
        let mut plan = Self {
            root: Node::default(),
            slot_count: 0,
            milestones: Vec::new(),
            captures: Vec::new(),
            unschedulable_slot: None,
        };
        let invalid = |reason: String| TrackError::InvalidSpec {
            name: spec.name.clone(),
            reason,
        };
        // The order must match `UID` and the constants after it.
        for path in [
            "/metadata/uid",
            "/metadata/name",
            "/metadata/namespace",
            "/metadata/resourceVersion",
        ] {
            plan.slot_for(path).map_err(invalid)?;
        }
        if spec.milestones.len() > MAX_MILESTONES {
            return Err(invalid(format!(
                "too many milestones: {} (limit: {MAX_MILESTONES})",
                spec.milestones.len()
            )));
        }
        if spec.capture.len() > MAX_CAPTURES_OR_CHECKS {
            return Err(invalid(format!(
                "too many captured fields: {} (limit: {MAX_CAPTURES_OR_CHECKS})",
                spec.capture.len()
            )));
        }
        for milestone in &spec.milestones {
            let compiled = plan
                .compile_milestone(milestone)
                .map_err(|reason| invalid(format!("milestone {:?}: {reason}", milestone.name)))?;
            plan.milestones.push(compiled);
        }
        for (i, path) in spec.capture.iter().enumerate() {
            let slot = plan
                .slot_for(path)
                .map_err(|reason| invalid(format!("capture {i}: {reason}")))?;
            plan.captures.push(slot);
        }
        if spec.resource.group.is_empty() && spec.resource.plural == "pods" {
            let slot = plan.slot_for("/status/conditions/[type=PodScheduled]/message");
            plan.unschedulable_slot = Some(slot.map_err(invalid)?);
        }
        Ok(plan)
    }

    fn compile_milestone(&mut self, milestone: &Milestone) -> Result<CompiledMilestone, String> {
        if milestone.deleted && !milestone.checks.is_empty() {
            return Err(
                "a `deleted` milestone cannot have checks; move the checks to a separate milestone"
                    .into(),
            );
        }
        if milestone.checks.len() > MAX_CAPTURES_OR_CHECKS {
            return Err(format!(
                "too many checks: {} (limit: {MAX_CAPTURES_OR_CHECKS})",
                milestone.checks.len()
            ));
        }
        let mut checks = Vec::with_capacity(milestone.checks.len());
        for (i, check) in milestone.checks.iter().enumerate() {
            checks.push(
                self.compile_check(check).map_err(|reason| {
                    format!("check {i} ({} {}): {reason}", check.path, check.op)
                })?,
            );
        }
        let api_time = milestone
            .api_time
            .as_deref()
            .map(|path| self.slot_for(path))
            .transpose()
            .map_err(|reason| format!("api_time: {reason}"))?;
        Ok(CompiledMilestone {
            checks,
            deleted: milestone.deleted,
            api_time,
        })
    }

    fn compile_check(&mut self, check: &Check) -> Result<CompiledCheck, String> {
        let slot = self.slot_for(&check.path)?;
        let value = &check.value;
        let expected = || {
            if value.is_null() {
                Err(
                    "requires a value; to check for a missing field, use the operator `absent`"
                        .to_owned(),
                )
            } else {
                Ok(ExpectedValue::new(value))
            }
        };
        let number = || {
            value
                .as_f64()
                .ok_or_else(|| format!("expected a number, got {value}"))
        };
        let mut other_slot = || {
            let path = value
                .as_str()
                .ok_or_else(|| format!("expected the path of another field, got {value}"))?;
            self.slot_for(path)
        };
        let predicate = match check.op {
            Op::Exists | Op::Absent if !value.is_null() => {
                return Err(format!("expected no value, got {value}"));
            }
            Op::Exists => Predicate::Exists,
            Op::Absent => Predicate::Absent,
            Op::Equals => Predicate::Equals(expected()?),
            Op::NotEquals => Predicate::NotEquals(expected()?),
            Op::OneOf => {
                let values = value
                    .as_array()
                    .filter(|values| !values.is_empty() && !values.iter().any(|v| v.is_null()))
                    .ok_or_else(|| {
                        format!("expected a non-empty array of non-null values, got {value}")
                    })?;
                Predicate::OneOf(values.iter().map(ExpectedValue::new).collect())
            }
            Op::AtLeast => Predicate::AtLeast(number()?),
            Op::AtMost => Predicate::AtMost(number()?),
            Op::EqualsField => Predicate::EqualsField(other_slot()?),
            Op::AtLeastField => Predicate::AtLeastField(other_slot()?),
        };
        Ok(CompiledCheck { slot, predicate })
    }

    /// Returns the slot for a path, allocating it if necessary. Equal paths share a slot.
    fn slot_for(&mut self, path: &str) -> Result<usize, String> {
        let node = json_pointer::parse(path)?
            .iter()
            .fold(&mut self.root, |node, segment| match &segment.selector {
                None => node.field_child(&segment.token),
                Some(Selector { key, value }) => node.selected_child(key, value),
            });
        Ok(*node.slot.get_or_insert_with(|| {
            self.slot_count += 1;
            self.slot_count - 1
        }))
    }
}

#[cfg(test)]
mod tests;
