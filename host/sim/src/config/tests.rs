use super::*;

#[test]
fn seed_object_counts_use_defaults_for_missing_keys_and_round_trip() {
    assert_eq!("".parse::<Seed>(), Ok(Seed::default()));
    let seed: Seed = "pods=3, nodes=1".parse().unwrap();
    assert_eq!(
        seed,
        Seed {
            pods: 3,
            nodes: 1,
            ..Seed::default()
        }
    );
    assert_eq!(seed.to_string().parse::<Seed>(), Ok(seed));
    let seed: Seed = "nodes=1,kubevirt=true".parse().unwrap();
    assert!(seed.kubevirt);
    assert_eq!(seed.to_string().parse::<Seed>(), Ok(seed));
}

#[test]
fn seed_object_parse_errors_name_the_invalid_key() {
    let error = "pod=3".parse::<Seed>().unwrap_err().to_string();
    assert!(
        error.contains("\"pod\"") && error.contains("configmaps"),
        "{error}"
    );
    assert!("pods".parse::<Seed>().is_err());
    let error = "kubevirt=1".parse::<Seed>().unwrap_err().to_string();
    assert!(error.contains("true or false"), "{error}");
    for value in ["-1", "x", "", "99999999999"] {
        let error = format!("pods={value}")
            .parse::<Seed>()
            .unwrap_err()
            .to_string();
        assert!(error.contains("pods="), "{error}");
    }
}
