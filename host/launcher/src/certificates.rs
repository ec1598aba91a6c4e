//! The CA of a control plane, and the certificates that it issues.

use std::net::IpAddr;

use anyhow::ensure;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType,
};

/// A certificate with its key.
#[derive(Clone)]
pub struct Identity {
    pub certificate_pem: String,
    pub key_pem: String,
}

/// Signs server and client certificates.
pub struct CertificateAuthority {
    certificate_pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl CertificateAuthority {
    pub fn new() -> anyhow::Result<Self> {
        let key = generate_key()?;
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name = common_name("kperf-control-plane");
        params.key_usages = vec![
            KeyUsagePurpose::KeyCertSign,
            KeyUsagePurpose::CrlSign,
            KeyUsagePurpose::DigitalSignature,
        ];
        let certificate_pem = params.self_signed(&key)?.pem();
        Ok(Self {
            certificate_pem,
            issuer: Issuer::new(params, key),
        })
    }

    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// Issues a certificate for a server on loopback that is also the cluster's `kubernetes` service.
    pub fn issue_server(&self) -> anyhow::Result<Identity> {
        self.issue_for_loopback(vec![ExtendedKeyUsagePurpose::ServerAuth])
    }

    /// Issues a certificate for a server that is also a client of itself, as etcd is.
    pub(crate) fn issue_peer(&self) -> anyhow::Result<Identity> {
        self.issue_for_loopback(vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ])
    }

    fn issue_for_loopback(&self, usages: Vec<ExtendedKeyUsagePurpose>) -> anyhow::Result<Identity> {
        let mut params = CertificateParams::new(
            [
                "localhost",
                "kubernetes",
                "kubernetes.default",
                "kubernetes.default.svc",
                "kubernetes.default.svc.cluster.local",
            ]
            .map(str::to_owned),
        )?;
        params.distinguished_name = common_name("localhost");
        params.extended_key_usages = usages;
        for address in ["127.0.0.1", "::1", "10.96.0.1"] {
            let address: IpAddr = address.parse()?;
            params.subject_alt_names.push(SanType::IpAddress(address));
        }
        self.issue(&params)
    }

    /// Issues a client certificate. Kubernetes reads the common name as the user and the organisations as groups.
    pub fn issue_client(&self, user: &str, groups: &[&str]) -> anyhow::Result<Identity> {
        let mut name = common_name(user);
        // rcgen stores one value per attribute type; a custom attribute with the same OID adds a second.
        ensure!(
            groups.len() <= 2,
            "client certificates support at most 2 groups"
        );
        let organisations = [
            DnType::OrganizationName,
            DnType::CustomDnType(vec![2, 5, 4, 10]),
        ];
        for (organisation, group) in organisations.into_iter().zip(groups) {
            name.push(organisation, *group);
        }
        let mut params = CertificateParams::default();
        params.distinguished_name = name;
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.issue(&params)
    }

    fn issue(&self, params: &CertificateParams) -> anyhow::Result<Identity> {
        let key = generate_key()?;
        let certificate = params.signed_by(&key, &self.issuer)?;
        Ok(Identity {
            certificate_pem: certificate.pem(),
            key_pem: key.serialize_pem(),
        })
    }
}

/// Generates the key that signs service account tokens. Returns the private and the public key.
pub(crate) fn signing_key_pem() -> anyhow::Result<(String, String)> {
    let key = generate_key()?;
    Ok((key.serialize_pem(), key.public_key_pem()))
}

/// The API server verifies the client's certificate for every request. With P-384, that would inflate its CPU time.
fn generate_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

fn common_name(name: &str) -> DistinguishedName {
    let mut distinguished = DistinguishedName::new();
    distinguished.push(DnType::CommonName, name);
    distinguished
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_certificates_have_p256_keys() {
        let authority = CertificateAuthority::new().unwrap();
        let identity = authority.issue_client("admin", &[]).unwrap();
        let key = KeyPair::from_pem(&identity.key_pem).unwrap();
        assert_eq!(key.algorithm(), &PKCS_ECDSA_P256_SHA256);
    }
}
