//! A compiled spec: all its paths merged into one tree, so that each object is parsed once, and the checks on the
//! extracted values.

use super::{
    check::{Compiled, Expected, Test},
    error::TrackError,
    path::{Path, Step},
    spec::{Check, Milestone, Op, TrackSpec},
};

/// Maximum number of milestones. Each milestone is one bit of a `u64`.
const MAX_MILESTONES: usize = 64;
/// Maximum number of captures, and of checks in one milestone.
const MAX_PARTS: usize = 64;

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
    pub(crate) picks: Vec<PickBy>,
}

/// Selects array elements by the value of one key.
#[derive(Debug)]
pub(crate) struct PickBy {
    pub(crate) key: Box<str>,
    pub(crate) wanted: Vec<(Box<str>, Node)>,
}

impl Node {
    pub(crate) fn is_leaf(&self) -> bool {
        self.fields.is_empty() && self.picks.is_empty()
    }

    fn field(&mut self, name: &str) -> &mut Self {
        let at = self.fields.iter().position(|(known, _)| **known == *name);
        let at = at.unwrap_or_else(|| {
            let at = self.fields.len();
            self.fields.push((name.into(), Self::default()));
            // RFC 6901: array indices have no leading zeros.
            if let Ok(element) = name.parse::<usize>()
                && element.to_string() == name
            {
                self.elements.push((element, at));
            }
            at
        });
        &mut self.fields[at].1
    }

    fn pick(&mut self, key: &str, value: &str) -> &mut Self {
        let by = self.picks.iter().position(|by| *by.key == *key);
        let by = by.unwrap_or_else(|| {
            self.picks.push(PickBy {
                key: key.into(),
                wanted: Vec::new(),
            });
            self.picks.len() - 1
        });
        let wanted = &mut self.picks[by].wanted;
        let at = wanted.iter().position(|(known, _)| **known == *value);
        let at = at.unwrap_or_else(|| {
            wanted.push((value.into(), Self::default()));
            wanted.len() - 1
        });
        &mut wanted[at].1
    }
}

#[derive(Debug)]
pub(crate) struct Goal {
    pub(crate) checks: Vec<Compiled>,
    pub(crate) deleted: bool,
    pub(crate) api_time: Option<usize>,
}

#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) root: Node,
    pub(crate) slots: usize,
    pub(crate) goals: Vec<Goal>,
    pub(crate) captures: Vec<usize>,
    /// For pods: the slot of the scheduler's message about an unschedulable pod. The field is removed once the pod is
    /// scheduled.
    pub(crate) no_node: Option<usize>,
}

impl Plan {
    pub(crate) fn compile(spec: &TrackSpec) -> Result<Self, TrackError> {
        let mut plan = Self {
            root: Node::default(),
            slots: 0,
            goals: Vec::new(),
            captures: Vec::new(),
            no_node: None,
        };
        let fail = |reason: String| TrackError::Spec {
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
            plan.slot(path).map_err(fail)?;
        }
        if spec.milestones.len() > MAX_MILESTONES {
            return Err(fail(format!(
                "too many milestones: {} exceeds the limit of {MAX_MILESTONES}",
                spec.milestones.len()
            )));
        }
        if spec.capture.len() > MAX_PARTS {
            return Err(fail(format!(
                "too many captures: {} exceeds the limit of {MAX_PARTS}",
                spec.capture.len()
            )));
        }
        for milestone in &spec.milestones {
            let goal = plan
                .goal(milestone)
                .map_err(|reason| fail(format!("milestone {:?}: {reason}", milestone.name)))?;
            plan.goals.push(goal);
        }
        for (i, path) in spec.capture.iter().enumerate() {
            let slot = plan
                .slot(path)
                .map_err(|reason| fail(format!("capture {i}: {reason}")))?;
            plan.captures.push(slot);
        }
        if spec.resource.group.is_empty() && spec.resource.plural == "pods" {
            let slot = plan.slot("/status/conditions/[type=PodScheduled]/message");
            plan.no_node = Some(slot.map_err(fail)?);
        }
        Ok(plan)
    }

    fn goal(&mut self, milestone: &Milestone) -> Result<Goal, String> {
        if milestone.deleted && !milestone.checks.is_empty() {
            return Err(
                "a `deleted` milestone cannot have checks; split it into two milestones".into(),
            );
        }
        if milestone.checks.len() > MAX_PARTS {
            return Err(format!(
                "too many checks: {} exceeds the limit of {MAX_PARTS}",
                milestone.checks.len()
            ));
        }
        let mut checks = Vec::with_capacity(milestone.checks.len());
        for (i, check) in milestone.checks.iter().enumerate() {
            checks.push(
                self.check(check).map_err(|reason| {
                    format!("check {i} ({} {}): {reason}", check.path, check.op)
                })?,
            );
        }
        let api_time = milestone
            .api_time
            .as_deref()
            .map(|path| self.slot(path))
            .transpose()
            .map_err(|reason| format!("api_time: {reason}"))?;
        Ok(Goal {
            checks,
            deleted: milestone.deleted,
            api_time,
        })
    }

    fn check(&mut self, check: &Check) -> Result<Compiled, String> {
        let slot = self.slot(&check.path)?;
        let value = &check.value;
        let one = || {
            if value.is_null() {
                Err("requires a value; to check for a missing field, use absent".to_owned())
            } else {
                Ok(Expected::new(value))
            }
        };
        let number = || {
            value
                .as_f64()
                .ok_or_else(|| format!("expected a number, got {value}"))
        };
        let mut other = || {
            let path = value
                .as_str()
                .ok_or_else(|| format!("expected the path of another field, got {value}"))?;
            self.slot(path)
        };
        let test = match check.op {
            Op::Exists | Op::Absent if !value.is_null() => {
                return Err(format!("expected no value, got {value}"));
            }
            Op::Exists => Test::Exists,
            Op::Absent => Test::Absent,
            Op::Equals => Test::Equals(one()?),
            Op::NotEquals => Test::NotEquals(one()?),
            Op::OneOf => {
                let values = value
                    .as_array()
                    .filter(|values| !values.is_empty() && !values.iter().any(|v| v.is_null()))
                    .ok_or_else(|| {
                        format!("expected a non-empty array of non-null values, got {value}")
                    })?;
                Test::OneOf(values.iter().map(Expected::new).collect())
            }
            Op::AtLeast => Test::AtLeast(number()?),
            Op::AtMost => Test::AtMost(number()?),
            Op::EqualsField => Test::EqualsField(other()?),
            Op::AtLeastField => Test::AtLeastField(other()?),
        };
        Ok(Compiled { slot, test })
    }

    /// Returns the slot for a path, allocating it if necessary. Equal paths share a slot.
    fn slot(&mut self, path: &str) -> Result<usize, String> {
        let path: Path = path
            .parse()
            .map_err(|error: super::path::PathError| error.to_string())?;
        let node = path
            .steps
            .iter()
            .fold(&mut self.root, |node, step| match step {
                Step::Field(name) => node.field(name),
                Step::Pick { key, value } => node.pick(key, value),
            });
        Ok(*node.slot.get_or_insert_with(|| {
            self.slots += 1;
            self.slots - 1
        }))
    }
}

#[cfg(test)]
mod tests;
