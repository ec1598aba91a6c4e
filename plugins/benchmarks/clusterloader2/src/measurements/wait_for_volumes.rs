//! `WaitForBoundPVCs` and `WaitForAvailablePVs`.

use kperf_sdk::Failure;
use kperf_sdk::benchmark::cluster::Kind;

use super::{MINUTE, Selector};
use crate::execute::{DefaultNamespaces, Execution, StepError, TrackerSet, WaitProgress};
use crate::test_config::decode::Fields;

#[derive(Clone, Debug)]
pub struct WaitParams {
    pub(super) kind: &'static str,
    pub(super) selector: Selector,
    /// Count only volumes of this provisioner. Empty means all provisioners.
    provisioner: String,
    desired: u32,
    timeout_ns: u64,
}

impl WaitParams {
    pub(super) fn for_claims(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        Self::read("PersistentVolumeClaim", "desiredPVCCount", fields)
    }

    pub(super) fn for_volumes(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let provisioner = fields.string("provisioner")?.unwrap_or_default();
        Ok(Self {
            provisioner,
            ..Self::read("PersistentVolume", "desiredPVCount", fields)?
        })
    }

    fn read(kind: &'static str, count: &str, fields: &mut Fields<'_>) -> Result<Self, Failure> {
        Ok(Self {
            kind,
            selector: Selector::read(fields)?,
            provisioner: String::new(),
            desired: fields.required(count, Fields::count)?,
            timeout_ns: fields.duration_ns("timeout")?.unwrap_or(MINUTE),
        })
    }

    pub(super) async fn wait(&self, execution: &mut Execution<'_>) -> Result<(), StepError> {
        let cluster_scope = DefaultNamespaces::only(vec![String::new()]);
        let (ready_phases, namespaces) = match self.kind {
            "PersistentVolume" => (&["\"Bound\"", "\"Available\""][..], &cluster_scope),
            _ => (&["\"Bound\""][..], &execution.shared.namespaces),
        };
        let objects = TrackerSet::start(&self.selector, namespaces, |scope| {
            TrackerSet::options_with_deletion(self.kind, Kind::new("v1", self.kind), scope)
                .capture("/status/phase")
                .capture("/metadata/annotations/pv.kubernetes.io~1provisioned-by")
        })?;
        let provisioner = serde_json::Value::from(&*self.provisioner).to_string();
        let (kind, desired) = (self.kind, self.desired);
        execution
            .wait(self.timeout_ns, |_| {
                let (mut total, mut ready, mut pending) = (0, 0, 0);
                objects.for_each_present(|object| {
                    let captured =
                        |index: usize| object.captures.get(index).map_or("", String::as_str);
                    if self.provisioner.is_empty() || captured(1) == provisioner {
                        total += 1;
                        ready += u32::from(ready_phases.contains(&captured(0)));
                        pending += u32::from(captured(0) == "\"Pending\"");
                    }
                });
                // The wait must not succeed if a volume is lost or has failed.
                let is_done = ready == desired && ready + pending == total;
                Ok((!is_done).then(|| WaitProgress {
                    done: ready.into(),
                    total: desired.into(),
                    reason: format!(
                        "{ready} of {total} {kind}s are ready, expected {desired} ready"
                    ),
                }))
            })
            .await
    }
}
