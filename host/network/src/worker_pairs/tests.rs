use super::*;
use crate::task_order::tests::worker;

fn cluster() -> Vec<WorkerInfo> {
    vec![
        worker("a1", "a", "x", &["pod"]),
        worker("a2", "a", "x", &["pod"]),
        worker("b", "b", "x", &["pod", "service"]),
        worker("c", "c", "y", &["pod", "service"]),
        worker("d", "d", "", &["host"]),
    ]
}

fn selected_pairs(selection: &Selection, workers: &[WorkerInfo]) -> Vec<String> {
    let mut pairs = Vec::new();
    for client in workers {
        for server in workers {
            if selection.includes_pair(client, server) {
                pairs.push(format!("{}{}", client.name, server.name));
            }
        }
    }
    pairs
}

#[test]
fn selects_pairs_by_placement() {
    let workers = cluster();
    let select = |placements: &[Placement]| {
        let selection = Selection {
            placements: placements.to_vec(),
            ..Selection::default()
        };
        selected_pairs(&selection, &workers)
    };
    assert_eq!(select(&[]).len(), 20);
    assert_eq!(select(&[Placement::SameNode]), ["a1a2", "a2a1"]);
    assert_eq!(select(&[Placement::SameZone]), ["a1b", "a2b", "ba1", "ba2"]);
    assert_eq!(select(&[Placement::OtherZone]).len(), 6);
    // A node in an unknown zone counts as another node, but not as another zone.
    assert_eq!(select(&[Placement::OtherNode]).len(), 18);
    assert_eq!(
        select(&[Placement::SameNode, Placement::OtherNode]).len(),
        20
    );
}

#[test]
fn filters_pairs_by_client_node_and_server_worker() {
    let workers = cluster();
    let selection = Selection {
        client_nodes: vec!["a".to_owned()],
        server_workers: vec!["a2".to_owned(), "c".to_owned()],
        ..Selection::default()
    };
    assert_eq!(selected_pairs(&selection, &workers), ["a1a2", "a1c", "a2c"]);
    assert_eq!(selection.validation_error(&workers), None);
}

#[test]
fn network_path_requires_address_on_both_workers() {
    let workers = cluster();
    let selection = Selection::default();
    let paths = |client: usize, server: usize| -> Vec<_> {
        selection
            .paths(&workers[client], &workers[server])
            .collect()
    };
    assert_eq!(paths(2, 3), ["pod", "service"]);
    assert_eq!(paths(0, 3), ["pod"]);
    assert!(paths(3, 4).is_empty());
}

#[test]
fn explains_unknown_names_and_empty_selections() {
    let workers = cluster();
    let error_for = |change: fn(&mut Selection)| {
        let mut selection = Selection::default();
        change(&mut selection);
        selection.validation_error(&workers).unwrap()
    };
    let message = error_for(|selection| selection.paths = vec!["pdo".to_owned()]);
    assert!(
        message.contains("path `pdo` (available: host, pod, service)"),
        "{message}"
    );
    let message = error_for(|selection| selection.client_nodes = vec!["z".to_owned()]);
    assert!(
        message.contains("client node `z` (available: a, b, c, d)"),
        "{message}"
    );
    let message = error_for(|selection| {
        selection.placements = vec![Placement::SameNode];
        selection.client_nodes = vec!["b".to_owned()];
    });
    assert!(
        message.contains("pairs same-node; client nodes b"),
        "{message}"
    );
    assert!(
        message.contains("available client/server pairs (20 from 5 workers): 2 same-node"),
        "{message}"
    );
    let message = error_for(|selection| {
        selection.client_workers = vec!["d".to_owned()];
    });
    assert!(
        message.contains("the same network path at both ends"),
        "{message}"
    );
    assert!(message.contains("d has host"), "{message}");
    let single_worker = Selection::default()
        .validation_error(&workers[..1])
        .unwrap();
    assert!(
        single_worker.contains("(0 from 1 worker): none"),
        "{single_worker}"
    );
}
