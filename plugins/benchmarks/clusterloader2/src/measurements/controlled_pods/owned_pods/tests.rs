use super::*;

const EXACT: Tolerance = Tolerance {
    old_pods: false,
    missing_pods: 0,
};

fn pod(state: PodState, image: &str) -> Pod {
    let resources = json!({"requests": {"cpu": "500m"}});
    let containers =
        json!([{"name": "c", "image": image, "resources": resources, "imagePullPolicy": "Always"}]);
    Pod {
        state,
        containers: containers.to_string(),
    }
}

fn owner() -> Owner {
    let resources = json!({"requests": {"cpu": 0.5}});
    let spec = json!({"containers": [{"name": "c", "image": "new", "resources": resources, "tty": false}]});
    let captures = ["1", "2", "", "", &spec.to_string()].map(str::to_owned);
    Owner::new("Trainer", &captures)
}

#[test]
fn requires_exactly_the_desired_number_of_ready_pods() {
    use PodState::{Inactive, Other, Ready};
    for (states, margin, is_complete) in [
        (&[Ready, Ready][..], 0, true),
        (&[Ready, Ready, Inactive], 0, true),
        (&[Ready], 0, false),
        (&[Ready, Other], 0, false),
        (&[Ready, Ready, Other], 0, false),
        (&[Ready, Ready, Ready], 0, false),
        (&[Ready, Other], 1, true),
        (&[Ready, Inactive, Inactive], 1, false),
    ] {
        let pods: Vec<Pod> = states.iter().map(|state| pod(*state, "new")).collect();
        let tolerance = Tolerance {
            missing_pods: margin,
            ..EXACT
        };
        assert_eq!(
            owner().shortfall(&pods, tolerance).is_none(),
            is_complete,
            "{states:?}"
        );
    }
}

#[test]
fn old_revision_pods_count_as_ready_only_if_tolerated() {
    let pods = [pod(PodState::Ready, "new"), pod(PodState::Ready, "old")];
    assert!(owner().shortfall(&pods, EXACT).is_some());
    let tolerance = Tolerance {
        old_pods: true,
        ..EXACT
    };
    assert_eq!(owner().shortfall(&pods, tolerance), None);
}
