use std::collections::HashSet;

use super::*;

pub(crate) fn worker(name: &str, node: &str, zone: &str, paths: &[&str]) -> WorkerInfo {
    let address = |path: &&str| Address {
        path: (*path).to_owned(),
        host: "10.0.0.1".to_owned(),
    };
    WorkerInfo {
        name: name.to_owned(),
        addresses: paths.iter().map(address).collect(),
        hostname: node.to_owned(),
        zone: zone.to_owned(),
        network_namespace: String::new(),
    }
}

#[test]
fn schedules_every_ordered_pair_once() {
    let workers = ["a", "b", "c"].map(|name| worker(name, "", "", &["pod"]));
    let tasks = schedule_tasks(&workers, &Selection::default(), &[String::new()], 1);
    let pairs: HashSet<_> = tasks
        .iter()
        .map(|task| (&*task.client, &*task.server))
        .collect();
    assert_eq!((tasks.len(), pairs.len()), (6, 6));
    assert!(pairs.iter().all(|(client, server)| client != server));
}

#[test]
fn schedules_all_network_paths_and_parameter_combinations_with_interleaved_samples() {
    let workers = ["a", "b"].map(|name| worker(name, "", "", &["pod", "service"]));
    let variants = ["x".to_owned(), "y".to_owned()];
    let tasks = schedule_tasks(&workers, &Selection::default(), &variants, 3);
    assert_eq!(tasks.len(), 2 * 2 * 2 * 3);
    assert!(tasks.is_sorted_by_key(|task| task.sample));
    let distinct: HashSet<_> = tasks.iter().collect();
    assert_eq!(distinct.len(), tasks.len());
}

#[test]
fn matrix_yields_every_parameter_combination() {
    let axes = [
        ("streams".to_owned(), vec![1.into(), 4.into()]),
        ("size".to_owned(), vec!["64".into(), "1k".into()]),
    ];
    let names: Vec<_> = matrix(&axes)
        .iter()
        .map(|combination| variant_name(combination))
        .collect();
    assert_eq!(
        names,
        [
            "streams=1 size=64",
            "streams=1 size=1k",
            "streams=4 size=64",
            "streams=4 size=1k"
        ]
    );
    assert_eq!(matrix(&[]), [Combination::new()]);
    assert!(matrix(&[("none".to_owned(), Vec::new())]).is_empty());
}
