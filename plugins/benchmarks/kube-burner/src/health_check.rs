//! The cluster health check that kube-burner runs between the steps of a job if there is no `healthCheckScript`.

use kperf_sdk::benchmark::prelude::*;
use workload::Problems;

use crate::names::code;

/// Adds a problem if the API server or a node is not healthy.
pub(crate) fn check(problems: &mut Problems) -> Result<(), Failure> {
    let reason = match workload::fetch("/healthz") {
        Ok(response) if response.body == b"ok" => return check_nodes(problems),
        Ok(response) => String::from_utf8_lossy(&response.body).into_owned(),
        Err(failure) if failure.code == "interrupted" => return Err(failure),
        Err(failure) => failure.message,
    };
    problems.add(
        code::UNHEALTHY,
        format!("the API server is not healthy: {reason}"),
    );
    Ok(())
}

/// Adds a problem for the first node that is not ready or is under resource pressure.
fn check_nodes(problems: &mut Problems) -> Result<(), Failure> {
    let nodes = Kind::new("v1", "Node");
    let options = TrackerOptions::new("health of nodes", nodes, Scope::everywhere())
        .milestone(Milestone::new("created"))
        .capture("/status/conditions");
    let nodes = match Tracker::start(&options) {
        Ok(nodes) => nodes,
        Err(failure) if matches!(&*failure.code, "denied" | "forbidden") => {
            let message = format!("cannot check the health of the nodes: {}", failure.message);
            problems.add(code::HEALTH_UNKNOWN, message);
            return Ok(());
        }
        Err(failure) => return Err(failure),
    };
    for node in nodes.all_records() {
        let conditions = node.captures.first().map_or("", String::as_str);
        if let Some(condition) = unhealthy_condition(conditions) {
            let message = format!("node {} is not healthy: {condition}", node.name);
            problems.add(code::UNHEALTHY, message);
            break;
        }
    }
    Ok(())
}

/// Describes the first unhealthy condition of a node. `Ready` must be true, and all other conditions false.
fn unhealthy_condition(conditions: &str) -> Option<String> {
    let conditions: Vec<Value> = serde_json::from_str(conditions).ok()?;
    let is_bad = |condition: &&Value| {
        let is_ready = condition["type"] == "Ready";
        condition["status"] != if is_ready { "True" } else { "False" }
    };
    let bad = conditions.iter().find(is_bad)?;
    let [kind, status] = ["type", "status"].map(|key| bad[key].as_str().unwrap_or_default());
    Some(format!("{kind} is {status}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_is_unhealthy_if_not_ready_or_under_pressure() {
        let node = |ready: &str, pressure: &str| {
            let conditions = json!([
                {"type": "MemoryPressure", "status": pressure}, {"type": "Ready", "status": ready},
            ]);
            unhealthy_condition(&conditions.to_string())
        };
        assert_eq!(node("True", "False"), None);
        assert_eq!(node("Unknown", "False").unwrap(), "Ready is Unknown");
        assert_eq!(node("True", "True").unwrap(), "MemoryPressure is True");
    }
}
