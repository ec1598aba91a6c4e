use super::*;
use crate::Label;

fn valid_plan() -> ToolPlan {
    let command = || ToolCommand {
        program: "iperf3".to_owned(),
        arguments: vec!["-s".to_owned()],
        environment: Vec::new(),
    };
    ToolPlan {
        server: command(),
        client: command(),
        ports: Vec::new(),
        ready: "connect:5201".to_owned(),
        min_time_limit_ms: 1,
        one_client_at_a_time: true,
        mesh_refused: String::new(),
        main_metric: "m".to_owned(),
        hints: Vec::new(),
    }
}

#[test]
fn rejects_invalid_program_name_readiness_check_or_env_var() {
    assert_eq!(check_plan(&valid_plan()), Ok(()));
    for program in ["", "/bin/sh", "a b", "../x", "-c", ".hidden", "a;b", "a\0"] {
        let mut bad = valid_plan();
        bad.client.program = program.to_owned();
        assert!(check_plan(&bad).is_err(), "{program:?}");
    }
    let without_readiness = ToolPlan {
        ready: String::new(),
        ..valid_plan()
    };
    assert_eq!(check_plan(&without_readiness), Ok(()));
    for ready in ["connect:", "connect:0", "connect:70000", "line:", "soon"] {
        let bad = ToolPlan {
            ready: ready.to_owned(),
            ..valid_plan()
        };
        assert!(check_plan(&bad).is_err(), "{ready:?}");
    }
    let mut bad = valid_plan();
    bad.server.environment.push(Label {
        key: "A=B".to_owned(),
        value: String::new(),
    });
    assert!(check_plan(&bad).is_err());
}

#[test]
fn rejects_negative_non_finite_and_missing_readings() {
    let reading = |value| ToolReading {
        name: "x".to_owned(),
        value,
        unit: "seconds".to_owned(),
        labels: Vec::new(),
    };
    assert_eq!(check_readings(&[reading(0.0)]), Ok(()));
    for value in [-1.0, f64::NAN, f64::INFINITY] {
        assert!(check_readings(&[reading(value)]).is_err());
    }
    assert!(check_readings(&[]).is_err());
}
