//! The client certificate of a target: either from the kubeconfig, or from an exec credential plugin and renewed before
//! it expires.
//!
//! API servers are less strict about certificates than the TLS library: some clusters still issue X.509 version 1
//! certificates. The library is therefore only used for signing.

use std::{
    fmt,
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::{Duration, SystemTime},
};

use kube::client::ConfigExt as _;
use parking_lot::RwLock;
use rustls::{
    InconsistentKeys, SignatureScheme,
    client::ResolvesClientCert,
    sign::{CertifiedKey, SingleCertAndKey},
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};

/// Minimum and maximum delay before a certificate is renewed.
const RENEWAL_DELAY_RANGE: (Duration, Duration) =
    (Duration::from_millis(500), Duration::from_secs(600));

/// The source of the client certificate, if there is one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdentitySource {
    Files,
    /// The exec credential plugin, which is run again when TLS is set up.
    ExecPlugin,
}

pub(crate) fn from_pem(
    certificates: &[u8],
    key: &[u8],
) -> Result<Arc<dyn ResolvesClientCert>, String> {
    let chain: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(certificates)
        .collect::<Result<_, _>>()
        .map_err(|_| "the client certificate is not valid PEM")?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| "the client key is not valid PEM")?;
    let key = rustls::crypto::ring::sign::any_supported_type(&key).map_err(|_| {
        "the type of the client key is not supported (for example, ECDSA P-521); request a certificate for an RSA or ECDSA P-256 key"
    })?;
    let identity = CertifiedKey::new(chain, key);
    // For some certificates it cannot be determined whether the key matches, so only a definite mismatch is rejected.
    if let Err(rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) =
        identity.keys_match()
    {
        return Err("the client key does not match the client certificate".to_owned());
    }
    Ok(Arc::new(SingleCertAndKey::from(identity)))
}

/// Returns the certificate from the user's exec credential plugin, renewed before it expires. `None` if the plugin
/// returns no certificate.
pub(crate) fn from_exec_plugin(
    config: &kube::Config,
) -> Result<Option<Arc<dyn ResolvesClientCert>>, kube::Error> {
    let initial = run_exec_plugin(config)?;
    let Some(expiry) = certificate_expiry(&initial) else {
        return Ok(initial.has_certs().then_some(initial));
    };
    let current = Arc::new(RwLock::new(initial));
    let (stop_sender, stop_receiver) = mpsc::channel();
    let (shared, config) = (Arc::clone(&current), config.clone());
    let renew = move || {
        let mut expiry = expiry;
        loop {
            let remaining = expiry.duration_since(SystemTime::now()).unwrap_or_default();
            let delay = (remaining / 2).clamp(RENEWAL_DELAY_RANGE.0, RENEWAL_DELAY_RANGE.1);
            if stop_receiver.recv_timeout(delay) != Err(RecvTimeoutError::Timeout) {
                return;
            }
            // Long before expiry, the plugin may still return the same certificate.
            match run_exec_plugin(&config) {
                Ok(renewed) => {
                    expiry = certificate_expiry(&renewed).unwrap_or(expiry);
                    *shared.write() = renewed;
                }
                Err(_) => tracing::warn!(
                    "cannot renew the client certificate: the exec credential plugin failed; keeping the current certificate"
                ),
            }
        }
    };
    if let Err(error) = thread::Builder::new().name("identity".into()).spawn(renew) {
        tracing::warn!(
            "the client certificate will not be renewed: cannot spawn a thread: {error}"
        );
    }
    Ok(Some(Arc::new(RenewingResolver {
        current,
        _stop_on_drop: stop_sender,
    })))
}

fn run_exec_plugin(config: &kube::Config) -> Result<Arc<dyn ResolvesClientCert>, kube::Error> {
    Ok(config.rustls_client_config()?.client_auth_cert_resolver)
}

struct RenewingResolver {
    current: Arc<RwLock<Arc<dyn ResolvesClientCert>>>,
    _stop_on_drop: mpsc::Sender<()>,
}

impl fmt::Debug for RenewingResolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RenewingResolver")
    }
}

impl ResolvesClientCert for RenewingResolver {
    fn resolve(
        &self,
        root_hint_subjects: &[&[u8]],
        schemes: &[SignatureScheme],
    ) -> Option<Arc<CertifiedKey>> {
        self.current.read().resolve(root_hint_subjects, schemes)
    }

    fn has_certs(&self) -> bool {
        true
    }
}

fn certificate_expiry(identity: &Arc<dyn ResolvesClientCert>) -> Option<SystemTime> {
    let schemes = [
        SignatureScheme::ECDSA_NISTP256_SHA256,
        SignatureScheme::ECDSA_NISTP384_SHA384,
        SignatureScheme::RSA_PSS_SHA256,
        SignatureScheme::ED25519,
    ];
    let key = identity.resolve(&[], &schemes)?;
    not_after(key.cert.first()?)
}

/// Returns the end of a certificate's validity period (RFC 5280, §4.1).
fn not_after(certificate: &[u8]) -> Option<SystemTime> {
    const VERSION_TAG: u8 = 0xa0;
    let (_, certificate, _) = split_der_element(certificate)?;
    let (_, mut fields, _) = split_der_element(certificate)?;
    let (tag, _, after) = split_der_element(fields)?;
    if tag == VERSION_TAG {
        fields = after;
    }
    // Skip serial number, algorithm and issuer.
    for _ in 0..3 {
        (_, _, fields) = split_der_element(fields)?;
    }
    let (_, validity, _) = split_der_element(fields)?;
    let (_, _, end) = split_der_element(validity)?;
    let (_, text, _) = split_der_element(end)?;
    let text = std::str::from_utf8(text).ok()?.strip_suffix('Z')?;
    // A two-digit year is in the range 1950 to 2049.
    let text = match text.len() {
        12 if text < "5" => format!("20{text}"),
        12 => format!("19{text}"),
        _ => text.to_owned(),
    };
    let end = jiff::civil::DateTime::strptime("%Y%m%d%H%M%S", &text).ok()?;
    let end = end.to_zoned(jiff::tz::TimeZone::UTC).ok()?;
    Some(end.timestamp().into())
}

/// Splits the first DER element into its tag and content, and returns the remaining bytes too.
fn split_der_element(der: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&tag, rest) = der.split_first()?;
    let (&first, mut rest) = rest.split_first()?;
    let mut length = usize::from(first);
    if first & 0x80 != 0 {
        let (bytes, after) = rest.split_at_checked(usize::from(first & 0x7f))?;
        length = bytes.iter().try_fold(0_usize, |length, byte| {
            length.checked_mul(256)?.checked_add(usize::from(*byte))
        })?;
        rest = after;
    }
    let (content, after) = rest.split_at_checked(length)?;
    Some((tag, content, after))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_certificate_expiry() {
        let mut params = rcgen::CertificateParams::new(vec!["a".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(2031, 5, 17);
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        let expected: jiff::Timestamp = "2031-05-17T00:00:00Z".parse().unwrap();
        assert_eq!(not_after(certificate.der()), Some(expected.into()));
        for length in 0..60 {
            assert_eq!(not_after(&certificate.der()[..length]), None);
        }
    }
}
