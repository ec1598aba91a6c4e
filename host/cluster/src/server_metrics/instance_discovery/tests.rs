use serde_json::json;

use super::*;

#[test]
fn extracts_ready_addresses_from_endpoint_slice() {
    let slice = json!({
        "addressType": "IPv4",
        "endpoints": [
            {"addresses": ["10.0.0.1"], "conditions": {"ready": true}},
            {"addresses": ["10.0.0.2"]},
            {"addresses": ["10.0.0.3"], "conditions": {"ready": false}},
            {"addresses": ["no address"]},
        ],
        "ports": [{"name": "other", "port": 1}, {"name": "https", "port": 6443}],
    });
    let addresses: Vec<_> = ready_addresses(&slice)
        .iter()
        .map(SocketAddr::to_string)
        .collect();
    assert_eq!(addresses, ["10.0.0.1:6443", "10.0.0.2:6443"]);
    assert!(ready_addresses(&json!({})).is_empty());
    assert!(
        ready_addresses(&json!({"ports": [], "endpoints": [{"addresses": ["::1"]}]})).is_empty()
    );
}
