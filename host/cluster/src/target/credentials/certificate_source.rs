//! Reads the files of a client certificate again before it expires.

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

use kube::config::AuthInfo;
use rustls::sign::CertifiedKey;

use super::refresh::{Credential, CredentialSource};
use crate::target::client_certificate;

const MIN_RENEWAL_DELAY: Duration = Duration::from_millis(500);
/// client-go rereads certificate files at the same interval.
const MAX_RENEWAL_DELAY: Duration = Duration::from_secs(300);

pub(super) struct CertificateSource {
    user: AuthInfo,
    current: Option<Arc<CertifiedKey>>,
}

impl CertificateSource {
    pub(super) fn new(user: AuthInfo) -> Self {
        Self {
            user,
            current: None,
        }
    }
}

impl CredentialSource for CertificateSource {
    fn fetch(&mut self) -> Result<Credential, String> {
        self.current = client_certificate::from_kubeconfig(&self.user)?;
        Ok(Credential {
            token: None,
            certificate: self.current.clone(),
        })
    }

    fn refresh_delay(&self) -> Duration {
        self.current
            .as_deref()
            .map_or(MAX_RENEWAL_DELAY, renewal_delay)
    }
}

/// A certificate is renewed after half of its remaining lifetime.
pub(super) fn renewal_delay(certificate: &CertifiedKey) -> Duration {
    client_certificate::expiry(certificate).map_or(MAX_RENEWAL_DELAY, |expiry| {
        let remaining = expiry.duration_since(SystemTime::now()).unwrap_or_default();
        (remaining / 2).clamp(MIN_RENEWAL_DELAY, MAX_RENEWAL_DELAY)
    })
}
