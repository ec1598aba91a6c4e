use super::*;

fn token(args: &TargetArgs) -> Option<String> {
    match args.source(Some("env-token".to_owned())) {
        Ok(TargetSource::Server(flags)) => flags.token,
        other => panic!("{other:?}"),
    }
}

#[test]
fn token_flags_take_precedence_over_env_token() {
    let server = TargetArgs {
        server: Some("https://127.0.0.1:1".to_owned()),
        ..TargetArgs::default()
    };
    assert_eq!(token(&server).as_deref(), Some("env-token"));
    let flag = TargetArgs {
        token: Some("flag-token".to_owned()),
        ..server.clone()
    };
    assert_eq!(token(&flag).as_deref(), Some("flag-token"));
    let file = TargetArgs {
        token_file: Some("token".into()),
        ..server
    };
    assert_eq!(token(&file), None);
}

#[test]
fn empty_kubeconfig_flag_selects_in_cluster_config_like_kperf() {
    let mut args = TargetArgs {
        kubeconfig: Some("".into()),
        ..TargetArgs::default()
    };
    assert!(args.choice_with_env_token(None).is_err());
    args.treat_empty_kubeconfig_as_in_cluster();
    assert!(matches!(args.source(None), Ok(TargetSource::InCluster)));
    args.context = Some("dev".to_owned());
    assert!(args.choice_with_env_token(None).is_err());
}

#[test]
fn kubeconfig_before_the_subcommand_conflicts_with_other_targets() {
    let mut sim = TargetArgs {
        sim: Some(String::new()),
        ..TargetArgs::default()
    };
    sim.set_default_kubeconfig(None).unwrap();
    let error = sim.set_default_kubeconfig(Some("a".into())).unwrap_err();
    assert!(error.to_string().contains("--sim"), "{error}");

    let mut args = TargetArgs::default();
    args.set_default_kubeconfig(Some("a".into())).unwrap();
    assert_eq!(args.kubeconfig, Some(PathBuf::from("a")));
}
