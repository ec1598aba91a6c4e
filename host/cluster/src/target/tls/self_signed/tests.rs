use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

use super::*;

/// Creates a self-signed certificate for the host name `server`.
fn certificate(is_ca: IsCa, expiry_year: i32) -> CertificateDer<'static> {
    let mut params = CertificateParams::new(vec!["server".to_owned()]).unwrap();
    params.is_ca = is_ca;
    params.not_after = rcgen::date_time_ymd(expiry_year, 1, 1);
    let key = KeyPair::generate().unwrap();
    params.self_signed(&key).unwrap().der().clone()
}

fn verify(
    presented: &CertificateDer<'_>,
    trusted: &CertificateDer<'_>,
    name: &str,
) -> Result<ServerCertVerified, Error> {
    let now = UnixTime::since_unix_epoch(Duration::from_secs(1_790_000_000));
    let verifier = SelfSignedVerifier::new(&[trusted.to_vec()]).unwrap();
    let name = ServerName::try_from(name.to_owned()).unwrap();
    verifier.verify_server_cert(presented, &[], &name, &[], now)
}

#[test]
fn accepts_self_signed_certificate_only_if_trusted_and_valid() {
    let ca = || IsCa::Ca(BasicConstraints::Unconstrained);
    for is_ca in [IsCa::NoCa, ca()] {
        let presented = certificate(is_ca, 2100);
        verify(&presented, &presented, "server").unwrap();
        verify(&presented, &presented, "another").unwrap_err();
        verify(&presented, &certificate(ca(), 2100), "server").unwrap_err();
    }
    let expired = certificate(ca(), 2000);
    verify(&expired, &expired, "server").unwrap_err();
}

#[test]
fn accepts_a_trusted_certificate_whose_issuer_is_unknown() {
    let mut authority = CertificateParams::default();
    authority.distinguished_name.push(DnType::CommonName, "CA");
    let issuer = Issuer::new(authority, KeyPair::generate().unwrap());
    let issue = |expiry_year| {
        let mut params = CertificateParams::new(vec!["server".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(expiry_year, 1, 1);
        let key = KeyPair::generate().unwrap();
        params.signed_by(&key, &issuer).unwrap().der().clone()
    };
    let (valid, sibling, expired) = (issue(2100), issue(2100), issue(2000));
    verify(&valid, &valid, "server").unwrap();
    verify(&valid, &valid, "another").unwrap_err();
    verify(&sibling, &valid, "server").unwrap_err();
    verify(&expired, &expired, "server").unwrap_err();
}
