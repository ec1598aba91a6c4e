use super::*;
use crate::schedule::tests::worker;

fn cluster() -> Vec<WorkerInfo> {
    vec![
        worker("a1", "a", "x", &["pod"]),
        worker("a2", "a", "x", &["pod"]),
        worker("b", "b", "x", &["pod", "service"]),
        worker("c", "c", "y", &["pod", "service"]),
        worker("d", "d", "", &["host"]),
    ]
}

fn admitted(selection: &Selection, workers: &[WorkerInfo]) -> Vec<String> {
    let mut pairs = Vec::new();
    for client in workers {
        for server in workers {
            if selection.admits(client, server) {
                pairs.push(format!("{}{}", client.name, server.name));
            }
        }
    }
    pairs
}

#[test]
fn pairs_by_where_they_are() {
    let workers = cluster();
    let of = |placements: &[Placement]| {
        let selection = Selection {
            placements: placements.to_vec(),
            ..Selection::default()
        };
        admitted(&selection, &workers)
    };
    assert_eq!(of(&[]).len(), 20);
    assert_eq!(of(&[Placement::SameNode]), ["a1a2", "a2a1"]);
    assert_eq!(of(&[Placement::SameZone]), ["a1b", "a2b", "ba1", "ba2"]);
    assert_eq!(of(&[Placement::OtherZone]).len(), 6);
    // A node in an unknown zone counts as another node, but not as another zone.
    assert_eq!(of(&[Placement::OtherNode]).len(), 18);
    assert_eq!(of(&[Placement::SameNode, Placement::OtherNode]).len(), 20);
}

#[test]
fn nodes_and_workers_at_either_end() {
    let workers = cluster();
    let selection = Selection {
        client_nodes: vec!["a".to_owned()],
        server_workers: vec!["a2".to_owned(), "c".to_owned()],
        ..Selection::default()
    };
    assert_eq!(admitted(&selection, &workers), ["a1a2", "a1c", "a2c"]);
    assert_eq!(selection.problem(&workers), None);
}

#[test]
fn a_path_needs_both_ends() {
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
fn an_empty_choice_says_why() {
    let workers = cluster();
    let problem = |change: fn(&mut Selection)| {
        let mut selection = Selection::default();
        change(&mut selection);
        selection.problem(&workers).unwrap()
    };
    let said = problem(|s| s.paths = vec!["pdo".to_owned()]);
    assert!(
        said.contains("path `pdo` (available: host, pod, service)"),
        "{said}"
    );
    let said = problem(|s| s.client_nodes = vec!["z".to_owned()]);
    assert!(
        said.contains("client node `z` (available: a, b, c, d)"),
        "{said}"
    );
    let said = problem(|s| {
        s.placements = vec![Placement::SameNode];
        s.client_nodes = vec!["b".to_owned()];
    });
    assert!(said.contains("pairs same-node; client nodes b"), "{said}");
    assert!(
        said.contains("the 20 ordered pairs of 5 workers are: 2 same-node"),
        "{said}"
    );
    let said = problem(|s| {
        s.client_workers = vec!["d".to_owned()];
    });
    assert!(said.contains("the same path at both ends"), "{said}");
    assert!(said.contains("d has host"), "{said}");
    let alone = Selection::default().problem(&workers[..1]).unwrap();
    assert!(alone.contains("no pair"), "{alone}");
}
