//! Gives a program a serving certificate, and redirects the webhooks of the set-up to it, as envtest does.

use std::{fs, path::Path};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_launcher::{CertificateAuthority, Identity, write_private};
use serde_json::{Value, json};

use crate::setup::object_template::CRD_KIND;

/// controller-runtime's default, below `TMPDIR`.
const CERTIFICATE_DIRECTORY: &str = "k8s-webhook-server/serving-certs";

pub(super) struct ServingCertificate {
    ca_pem: String,
    identity: Identity,
}

impl ServingCertificate {
    /// The certificate has a CA of its own, which nothing but these webhooks trusts.
    pub(super) fn issue() -> anyhow::Result<Self> {
        let ca = CertificateAuthority::new()?;
        Ok(Self {
            identity: ca.issue_server()?,
            ca_pem: ca.certificate_pem().to_owned(),
        })
    }

    pub(super) fn write(&self, temporary_directory: &Path) -> anyhow::Result<()> {
        let directory = temporary_directory.join(CERTIFICATE_DIRECTORY);
        fs::create_dir_all(&directory)?;
        write_private(&directory.join("ca.crt"), &self.ca_pem)?;
        write_private(&directory.join("tls.crt"), &self.identity.certificate_pem)?;
        write_private(&directory.join("tls.key"), &self.identity.key_pem)
    }

    /// Replaces the Service of each webhook by `url`, and keeps its path.
    pub(super) fn redirect(&self, manifest: &mut Value, url: &str) {
        for pointer in service_clients(manifest) {
            if let Some(client) = manifest.pointer_mut(&pointer) {
                let path = client["service"]["path"].as_str().unwrap_or_default();
                // Without the slash, a path could extend the URL's host.
                let url = format!("{url}/{}", path.trim_start_matches('/'));
                *client = json!({"url": url, "caBundle": STANDARD.encode(&self.ca_pem)});
            }
        }
    }
}

/// Counts the webhooks of a manifest that would be redirected.
pub(in crate::setup) fn count_redirects(manifest: &Value) -> usize {
    service_clients(manifest).len()
}

/// Returns the JSON pointer of each `clientConfig` that names a Service.
fn service_clients(manifest: &Value) -> Vec<String> {
    let mut pointers = match manifest["kind"].as_str().unwrap_or_default() {
        "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" => {
            let count = manifest["webhooks"].as_array().map_or(0, Vec::len);
            Vec::from_iter((0..count).map(|index| format!("/webhooks/{index}/clientConfig")))
        }
        CRD_KIND => vec!["/spec/conversion/webhook/clientConfig".to_owned()],
        _ => Vec::new(),
    };
    pointers.retain(|pointer| {
        let client = manifest.pointer(pointer);
        client.is_some_and(|client| client["service"].is_object())
    });
    pointers
}
