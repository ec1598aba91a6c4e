use super::*;

#[test]
fn reviews_are_answered_as_the_api_server_reads_them() {
    let admission = json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": {"uid": "a"}});
    let allowed = json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
        "response": {"uid": "a", "allowed": true}});
    assert_eq!(reviewed(admission), Some(allowed));
    let conversion = json!({"kind": "ConversionReview", "request": {"uid": "b", "desiredAPIVersion": "e.com/v2",
        "objects": [{"apiVersion": "e.com/v1", "spec": {}}]}});
    let converted = json!({"kind": "ConversionReview", "response": {"uid": "b", "result": {"status": "Success"},
        "convertedObjects": [{"apiVersion": "e.com/v2", "spec": {}}]}});
    assert_eq!(reviewed(conversion), Some(converted));
    for strange in [
        json!(7),
        json!({"kind": "ConversionReview", "request": {"uid": "b", "objects": [7]}}),
    ] {
        assert_eq!(reviewed(strange), None);
    }
}

#[test]
fn rejects_a_conversion_that_multiplies_its_size() {
    let request = json!({"uid": "b", "desiredAPIVersion": "v".repeat(1 << 20), "objects": vec![json!({}); 100]});
    let review = json!({"kind": "ConversionReview", "request": request});
    assert_eq!(reviewed(review), None);
}
