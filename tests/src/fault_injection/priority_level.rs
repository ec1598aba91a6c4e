//! An API Priority and Fairness (APF) priority level with very few seats.

use std::time::Duration;

use kperf_control_plane::Client;
use serde_json::{Value, json};

use super::created_object::CreatedObject;

const NAME: &str = "few-seats";
const API: &str = "/apis/flowcontrol.apiserver.k8s.io/v1";

/// The priority level `few-seats`. It has one queue and one concurrency share, which is three seats on an API server
/// with the default limits, and it cannot borrow seats.
pub struct SmallPriorityLevel<'a> {
    _flow_schema: CreatedObject<'a>,
    _level: CreatedObject<'a>,
}

impl<'a> SmallPriorityLevel<'a> {
    /// Assigns the ConfigMap requests of `users` to the level, and waits until that applies to `member`, which is a
    /// client of one of these users.
    pub fn install(admin: &'a Client, users: &[&str], member: &Client) -> anyhow::Result<Self> {
        let level = json!({
            "metadata": {"name": NAME},
            "spec": {"type": "Limited", "limited": {
                "nominalConcurrencyShares": 1,
                "lendablePercent": 0,
                "borrowingLimitPercent": 0,
                "limitResponse": {"type": "Queue", "queuing": {"queues": 1, "handSize": 1, "queueLengthLimit": 1000}},
            }},
        });
        let level =
            CreatedObject::create(admin, &format!("{API}/prioritylevelconfigurations"), &level)?;
        let subjects: Vec<Value> = users
            .iter()
            .map(|user| json!({"kind": "User", "user": {"name": user}}))
            .collect();
        let flow_schema = json!({
            "metadata": {"name": NAME},
            "spec": {
                "priorityLevelConfiguration": {"name": NAME},
                "matchingPrecedence": 500,
                "rules": [{
                    "subjects": subjects,
                    "resourceRules": [{"verbs": ["*"], "apiGroups": [""], "resources": ["configmaps"], "namespaces": ["*"]}],
                }],
            },
        });
        let flow_schema =
            CreatedObject::create(admin, &format!("{API}/flowschemas"), &flow_schema)?;
        flow_schema.wait_until_effective(|| {
            let probe = "/api/v1/namespaces/default/configmaps/probe";
            let response = member.open("GET", probe, &[], None, Duration::from_secs(15))?;
            Ok(response.headers.iter().any(|(name, uid)| {
                name == "x-kubernetes-pf-prioritylevel-uid" && *uid == level.uid
            }))
        })?;
        Ok(Self {
            _flow_schema: flow_schema,
            _level: level,
        })
    }
}
