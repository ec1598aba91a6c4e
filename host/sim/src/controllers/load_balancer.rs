//! Assigns addresses to Services of type LoadBalancer and to Ingresses.

use serde_json::json;

use super::{Kind, Worker};

impl Worker {
    pub(super) fn assign_address(&mut self, kind: Kind, namespace: &str, name: &str) {
        let Some(object) = self.read_active(kind, namespace, name) else {
            return;
        };
        let needs_address = kind == Kind::Ingress || object.value["spec"]["type"] == "LoadBalancer";
        let is_assigned = !object.value["status"]["loadBalancer"]["ingress"].is_null();
        if !needs_address || is_assigned {
            return;
        }
        let address = address(object.uid());
        self.write_status(kind, &object, |value| {
            value["status"]["loadBalancer"] = json!({"ingress": [{"ip": address}]});
        });
    }
}

/// An address from the range reserved for benchmarks (RFC 2544). It depends only on the object's uid.
fn address(uid: &str) -> String {
    let n = uid
        .bytes()
        .fold(7_u32, |a, b| a.wrapping_mul(31).wrapping_add(b.into()));
    format!(
        "198.{}.{}.{}",
        18 + n % 2,
        (n >> 8) % 256,
        1 + (n >> 16) % 254
    )
}
