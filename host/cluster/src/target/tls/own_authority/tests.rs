use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

use super::*;

/// Creates a self-signed certificate for the host name `server`.
fn certificate(is_ca: IsCa, last_year: i32) -> CertificateDer<'static> {
    let mut params = CertificateParams::new(vec!["server".to_owned()]).unwrap();
    params.is_ca = is_ca;
    params.not_after = rcgen::date_time_ymd(last_year, 1, 1);
    let key = KeyPair::generate().unwrap();
    params.self_signed(&key).unwrap().der().clone()
}

#[test]
fn a_certificate_that_is_trusted_stands_for_its_server() {
    let may_sign = || IsCa::Ca(BasicConstraints::Unconstrained);
    let now = UnixTime::since_unix_epoch(Duration::from_secs(1_790_000_000));
    let verified = |own: &CertificateDer<'static>, trusted: &CertificateDer<'_>, name: &str| {
        let verifier = OwnAuthority::new(&[trusted.to_vec()]).unwrap();
        let name = ServerName::try_from(name.to_owned()).unwrap();
        verifier.verify_server_cert(own, &[], &name, &[], now)
    };
    for is_ca in [IsCa::NoCa, may_sign()] {
        let own = certificate(is_ca, 2100);
        verified(&own, &own, "server").unwrap();
        verified(&own, &own, "another").unwrap_err();
        verified(&own, &certificate(may_sign(), 2100), "server").unwrap_err();
    }
    let old = certificate(may_sign(), 2000);
    verified(&old, &old, "server").unwrap_err();
}
