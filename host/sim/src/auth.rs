//! Generates credentials when the simulator starts: a CA, a bearer token and a client certificate.

use std::{fmt, net::IpAddr, sync::Arc};

use http::{HeaderMap, header::AUTHORIZATION};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType,
};
use rustls::{
    RootCertStore, ServerConfig,
    pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer},
    server::WebPkiClientVerifier,
};

use crate::{SimError, faults::mix};

const BEARER_PREFIX: &[u8] = b"bearer ";

/// The simulator's credentials. `Debug` hides the secrets.
pub(crate) struct Credentials {
    pub(crate) ca_pem: String,
    pub(crate) token: String,
    pub(crate) client_cert_pem: String,
    pub(crate) client_key_pem: String,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Identity {
    Admin,
    Anonymous,
}

impl Credentials {
    /// Generates the CA, a server certificate (for loopback and the listen address) and a client certificate.
    pub(crate) fn generate(listen: IpAddr) -> Result<(Self, ServerConfig), SimError> {
        let ca_key = generate_key()?;
        let mut ca = CertificateParams::default();
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        ca.distinguished_name = common_name("kperf-sim-ca");
        ca.key_usages = vec![
            KeyUsagePurpose::KeyCertSign,
            KeyUsagePurpose::CrlSign,
            KeyUsagePurpose::DigitalSignature,
        ];
        let ca_cert = ca.self_signed(&ca_key)?;
        let issuer = Issuer::from_params(&ca, &ca_key);

        let mut server =
            CertificateParams::new(vec!["localhost".to_owned(), "kubernetes".to_owned()])?;
        server.distinguished_name = common_name("kube-apiserver");
        server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        for address in [
            IpAddr::from([127, 0, 0, 1]),
            IpAddr::from([0, 0, 0, 0, 0, 0, 0, 1u16]),
            listen,
        ] {
            if !address.is_unspecified() {
                server.subject_alt_names.push(SanType::IpAddress(address));
            }
        }
        let server_key = generate_key()?;
        let server_cert = server.signed_by(&server_key, &issuer)?;

        let mut client = CertificateParams::default();
        let mut name = common_name("kubernetes-admin");
        name.push(DnType::OrganizationName, "system:masters");
        client.distinguished_name = name;
        client.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let client_key = generate_key()?;
        let client_cert = client.signed_by(&client_key, &issuer)?;

        let provider = Arc::new(crypto_provider());
        let mut roots = RootCertStore::empty();
        roots.add(ca_cert.der().clone())?;
        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider))
                .allow_unauthenticated()
                .build()
                .map_err(|e| SimError::Credentials(e.to_string()))?;
        let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(server_key.serialize_der()));
        let mut tls = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(verifier)
            .with_single_cert(vec![server_cert.der().clone()], key)?;
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];

        let credentials = Self {
            ca_pem: ca_cert.pem(),
            token: derive_token(&client_key),
            client_cert_pem: client_cert.pem(),
            client_key_pem: client_key.serialize_pem(),
        };
        Ok((credentials, tls))
    }

    /// Authenticates a request; `None` if its credentials are invalid.
    pub(crate) fn authenticate(
        &self,
        headers: &HeaderMap,
        has_client_certificate: bool,
    ) -> Option<Identity> {
        let Some(value) = headers.get(AUTHORIZATION) else {
            return Some(if has_client_certificate {
                Identity::Admin
            } else {
                Identity::Anonymous
            });
        };
        let (scheme, token) = value.as_bytes().split_at_checked(BEARER_PREFIX.len())?;
        let is_valid = scheme.eq_ignore_ascii_case(BEARER_PREFIX)
            && constant_time_eq(token, self.token.as_bytes());
        is_valid.then_some(Identity::Admin)
    }
}

/// Without P-384, which rustls would choose even if the client prefers a faster key exchange.
#[expect(
    deprecated,
    reason = "the simulator needs no post-quantum key exchange"
)]
fn crypto_provider() -> rustls::crypto::CryptoProvider {
    use rustls::crypto::ring::{default_provider, kx_group};
    rustls::crypto::CryptoProvider {
        kx_groups: vec![kx_group::X25519, kx_group::SECP256R1],
        ..default_provider()
    }
}

/// Signatures with P-384, which is rcgen's default, would take most of the CPU time of a short run.
fn generate_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

fn common_name(name: &str) -> DistinguishedName {
    let mut out = DistinguishedName::new();
    out.push(DnType::CommonName, name);
    out
}

/// A token that cannot be guessed, because it is derived from a new private key.
fn derive_token(key: &KeyPair) -> String {
    // The key's bytes are mixed into four words in turn, which gives 64 hexadecimal digits.
    let mut words = [1u64, 2, 3, 4];
    for (i, byte) in key.serialized_der().iter().enumerate() {
        if let Some(word) = words.get_mut(i % 4) {
            *word = mix(*word ^ u64::from(*byte));
        }
    }
    words
        .iter()
        .fold("sim-".to_owned(), |text, word| format!("{text}{word:016x}"))
}

/// Compares in constant time, so that the position of the first difference cannot be measured.
fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len()
        && a.iter()
            .zip(b)
            .fold(0, |difference, (a, b)| difference | (a ^ b))
            == 0
}

#[cfg(test)]
mod tests;
