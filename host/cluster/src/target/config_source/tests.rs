use super::*;

fn pod_environment(directory: &Path) -> Environment {
    Environment {
        service_host: Some("10.0.0.1".into()),
        service_port: Some("443".into()),
        service_account: directory.to_owned(),
        ..Environment::default()
    }
}

#[test]
fn kubeconfig_flag_overrides_environment_variable() {
    let environment = Environment {
        kubeconfig: Some("/elsewhere".into()),
        ..Environment::default()
    };
    let source = detect_in(&environment, Some("/here".into()), Some("dev".into())).unwrap();
    assert!(matches!(
        source,
        TargetSource::Kubeconfig { path: Some(path), context: Some(context) }
            if path == Path::new("/here") && context == "dev"
    ));
}

#[test]
fn kubeconfig_takes_precedence_over_in_cluster_config() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("token"), "t").unwrap();
    let mut environment = pod_environment(directory.path());
    assert!(matches!(
        detect_in(&environment, None, None).unwrap(),
        TargetSource::InCluster
    ));

    let home = tempfile::tempdir().unwrap();
    std::fs::create_dir(home.path().join(".kube")).unwrap();
    std::fs::write(home.path().join(".kube/config"), "").unwrap();
    environment.home = Some(home.path().to_owned());
    assert!(matches!(
        detect_in(&environment, None, None).unwrap(),
        TargetSource::Kubeconfig { path: None, .. }
    ));

    environment.home = None;
    environment.kubeconfig = Some("/a:/b".into());
    assert!(matches!(
        detect_in(&environment, None, None).unwrap(),
        TargetSource::Kubeconfig { path: None, .. }
    ));
}

#[test]
fn in_cluster_detection_requires_token_and_service_port() {
    let directory = tempfile::tempdir().unwrap();
    assert!(detect_in(&pod_environment(directory.path()), None, None).is_err());
    std::fs::write(directory.path().join("token"), "t").unwrap();
    let mut environment = pod_environment(directory.path());
    environment.service_port = None;
    assert!(detect_in(&environment, None, None).is_err());
}

#[test]
fn missing_target_error_suggests_flags() {
    let environment = Environment {
        home: Some("/nowhere".into()),
        ..Environment::default()
    };
    let message = detect_in(&environment, None, None).unwrap_err().to_string();
    for part in [
        "KUBECONFIG is not set",
        "/nowhere/.kube/config does not exist",
        "--kubeconfig",
        "--server",
        "--sim",
    ] {
        assert!(message.contains(part), "{message}");
    }
}
