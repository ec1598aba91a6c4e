//! Controller for PersistentVolumeClaims, which are bound immediately.

use serde_json::json;

use super::{Kind, Worker};
use crate::json_accessors::assign;

impl Worker {
    pub(super) fn bind_claim(&mut self, namespace: &str, name: &str) {
        let Some(claim) = self.read_active(Kind::PersistentVolumeClaim, namespace, name) else {
            return;
        };
        if claim.value["status"]["phase"] == "Bound" {
            return;
        }
        self.write_status(Kind::PersistentVolumeClaim, &claim, |value| {
            let spec = &value["spec"];
            let status = json!({
                "phase": "Bound", "capacity": spec["resources"]["requests"], "accessModes": spec["accessModes"],
            });
            assign(&mut value["status"], status);
        });
    }
}
