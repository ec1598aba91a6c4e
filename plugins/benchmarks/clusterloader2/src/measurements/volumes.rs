//! `WaitForBoundPVCs` and `WaitForAvailablePVs`.

use kperf_sdk::Failure;
use kperf_sdk::benchmark::cluster::Kind;

use super::{MINUTE, Selector};
use crate::cl2::decode::Fields;
use crate::execute::{Execution, Followed, Left, Namespaces, Trouble};

#[derive(Clone, Debug)]
pub struct Wanted {
    kind: &'static str,
    selector: Selector,
    /// Count only volumes of this provisioner. Empty means all provisioners.
    provisioner: String,
    desired: u32,
    timeout_ns: u64,
}

impl Wanted {
    pub(super) fn claims(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        Self::read("PersistentVolumeClaim", "desiredPVCCount", fields)
    }

    pub(super) fn volumes(fields: &mut Fields<'_>) -> Result<Self, Failure> {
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

    pub(super) async fn wait(&self, execution: &mut Execution<'_>) -> Result<(), Trouble> {
        let everywhere = Namespaces::only(vec![String::new()]);
        let (ready, namespaces) = match self.kind {
            "PersistentVolume" => (&["\"Bound\"", "\"Available\""][..], &everywhere),
            _ => (&["\"Bound\""][..], &execution.shared.namespaces),
        };
        let objects = Followed::start(&self.selector, namespaces, |scope| {
            Followed::present(self.kind, Kind::new("v1", self.kind), scope)
                .capture("/status/phase")
                .capture("/metadata/annotations/pv.kubernetes.io~1provisioned-by")
        })?;
        let provisioner = serde_json::Value::from(&*self.provisioner).to_string();
        let (kind, desired) = (self.kind, self.desired);
        execution
            .wait(self.timeout_ns, |_| {
                let (mut all, mut as_wanted, mut pending) = (0, 0, 0);
                objects.for_each_present(|object| {
                    let captured = |at: usize| object.captures.get(at).map_or("", String::as_str);
                    if self.provisioner.is_empty() || captured(1) == provisioner {
                        all += 1;
                        as_wanted += u32::from(ready.contains(&captured(0)));
                        pending += u32::from(captured(0) == "\"Pending\"");
                    }
                });
                // The wait must not succeed if a volume is lost or has failed.
                let is_done = as_wanted == desired && as_wanted + pending == all;
                Ok((!is_done).then(|| Left {
                    done: as_wanted.into(),
                    all: desired.into(),
                    why: format!("{as_wanted} of {all} {kind}s are ready, expected {desired}"),
                }))
            })
            .await
    }
}
