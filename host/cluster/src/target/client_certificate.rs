//! Loads the client certificate of a target.
//!
//! API servers are less strict about certificates than the TLS library: some clusters still issue X.509 version 1
//! certificates. The library is therefore only used for signing.

use std::{sync::Arc, time::SystemTime};

use kube::config::AuthInfo;
use rustls::{InconsistentKeys, sign::CertifiedKey};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use secrecy::ExposeSecret as _;

use crate::target::tls::decode_base64;

/// Returns the certificate that the kubeconfig contains or names, if any.
pub(crate) fn from_kubeconfig(user: &AuthInfo) -> Result<Option<Arc<CertifiedKey>>, String> {
    let key = user.client_key_data.as_ref();
    let key = read_pem(
        key.map(|key| key.expose_secret()),
        user.client_key.as_deref(),
    )?;
    let certificates = read_pem(
        user.client_certificate_data.as_deref(),
        user.client_certificate.as_deref(),
    )?;
    let pem = certificates.zip(key);
    pem.map(|(certificates, key)| from_pem(&certificates, &key))
        .transpose()
}

fn read_pem(data: Option<&str>, file: Option<&str>) -> Result<Option<Vec<u8>>, String> {
    match (data, file) {
        (Some(data), _) => decode_base64(data)
            .map(Some)
            .ok_or_else(|| "the client certificate or its key is not base64-encoded".to_owned()),
        (None, Some(file)) => std::fs::read(file)
            .map(Some)
            .map_err(|error| format!("cannot read {file}: {error}")),
        (None, None) => Ok(None),
    }
}

pub(crate) fn from_pem(certificates: &[u8], key: &[u8]) -> Result<Arc<CertifiedKey>, String> {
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
    Ok(Arc::new(identity))
}

pub(crate) fn expiry(identity: &CertifiedKey) -> Option<SystemTime> {
    not_after(identity.cert.first()?)
}

/// Returns the end of a certificate's validity period (RFC 5280, §4.1).
fn not_after(certificate: &[u8]) -> Option<SystemTime> {
    const VERSION_TAG: u8 = 0xa0;
    // Certificate ::= SEQUENCE { tbsCertificate, ... }
    let certificate = DerElement::parse(certificate)?.content;
    let mut fields = DerElement::parse(certificate)?.content;
    // A version 1 certificate has no version field.
    let first = DerElement::parse(fields)?;
    if first.tag == VERSION_TAG {
        fields = first.rest;
    }
    // Skip serial number, algorithm and issuer.
    for _ in 0..3 {
        fields = DerElement::parse(fields)?.rest;
    }
    // Validity ::= SEQUENCE { notBefore, notAfter }
    let validity = DerElement::parse(fields)?.content;
    let not_before = DerElement::parse(validity)?;
    let text = DerElement::parse(not_before.rest)?.content;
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

/// The first element of some DER data.
struct DerElement<'a> {
    tag: u8,
    content: &'a [u8],
    /// The bytes after the element.
    rest: &'a [u8],
}

impl<'a> DerElement<'a> {
    fn parse(der: &'a [u8]) -> Option<Self> {
        let (&tag, rest) = der.split_first()?;
        let (&first, mut rest) = rest.split_first()?;
        let mut length = usize::from(first);
        // In the long form, the lower seven bits are the number of bytes that hold the length.
        if first & 0x80 != 0 {
            let (bytes, after) = rest.split_at_checked(usize::from(first & 0x7f))?;
            length = bytes.iter().try_fold(0_usize, |length, byte| {
                length.checked_mul(256)?.checked_add(usize::from(*byte))
            })?;
            rest = after;
        }
        let (content, rest) = rest.split_at_checked(length)?;
        Some(Self { tag, content, rest })
    }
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
