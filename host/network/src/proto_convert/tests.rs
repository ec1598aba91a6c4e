use super::*;

#[test]
fn rejects_invalid_registrations() {
    let valid = WorkerInfo {
        name: "a".to_owned(),
        addresses: vec![
            Address {
                path: "pod".to_owned(),
                host: "fd00::1".to_owned(),
            },
            Address {
                path: "service".to_owned(),
                host: "a.ns.svc".to_owned(),
            },
        ],
        hostname: "n".to_owned(),
        zone: String::new(),
        network_namespace: String::new(),
    };
    let check = |change: fn(&mut WorkerInfo)| {
        let mut info = valid.clone();
        change(&mut info);
        WorkerInfo::try_from(proto::Registration::from(info))
    };
    assert_eq!(check(|_| ()), Ok(valid.clone()));
    assert!(check(|info| info.name.clear()).is_err());
    assert!(check(|info| info.name = "x".repeat(300)).is_err());
    assert!(check(|info| info.zone = "a\nb".to_owned()).is_err());
    assert!(check(|info| info.addresses.clear()).is_err());
    assert!(check(|info| info.addresses[0].host = "-c x".to_owned()).is_err());
    assert!(check(|info| info.addresses[0].path = "service".to_owned()).is_err());
}
