//! Previews a load when it starts, if the preview of the run may have missed it: a third-party plugin need not declare its loads,
//! and a dry run may fail.

use std::time::Duration;

use kperf_cluster::{api::json_accessors::full_name, run_preview::Inspector};
use kperf_run::consent::Consent;
use kperf_runtime::Failure;

use super::load_request::LoadRequest;
use crate::{
    benchmark::{
        dry_run::discover_kinds,
        host_state::{Host, to_plugin_failure},
    },
    load,
};

const INSPECTION_TIMEOUT: Duration = Duration::from_secs(20);

impl Host {
    /// Fails with `denied` if the load would change existing objects without the user's consent.
    pub(super) async fn check_spares_foreign_objects(
        &self,
        request: &LoadRequest,
    ) -> Result<(), Failure> {
        if self.loads.consent != Consent::Pending {
            return Ok(());
        }
        let policy = self.session.gate().access().policy;
        let (phases, _) = self.loads.prepare(request)?;
        discover_kinds(&phases, &self.target, &self.setup);
        let mut writes = load::preview::writes(&phases, 1, &policy.grants);
        writes.remove_new_objects(|name| policy.run_namespaces().any(|own| own == name));
        let mut inspector = Inspector::new(self.session.cluster().clone(), INSPECTION_TIMEOUT)
            .during(self.session.run());
        let name = &request.name;
        let problem = match inspector.foreign_objects(&writes).await.first() {
            Some(object) => format!(
                "load `{name}` would change {} {}",
                object.resource,
                full_name(&object.namespace, &object.name)
            ),
            None if writes.has_unknown_targets() => {
                format!("cannot determine which objects load `{name}` would change")
            }
            None => return Ok(()),
        };
        Err(to_plugin_failure(
            self.session.deny_foreign_change(&problem),
        ))
    }
}
