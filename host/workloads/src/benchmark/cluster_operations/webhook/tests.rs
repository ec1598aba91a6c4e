use super::*;

#[test]
fn responds_to_admission_and_conversion_reviews() {
    let admission = json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": {"uid": "a"}});
    let allowed = json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
        "response": {"uid": "a", "allowed": true}});
    assert_eq!(review_response(admission), Some(allowed));
    let conversion = json!({"kind": "ConversionReview", "request": {"uid": "b", "desiredAPIVersion": "e.com/v2",
        "objects": [{"apiVersion": "e.com/v1", "spec": {}}]}});
    let converted = json!({"kind": "ConversionReview", "response": {"uid": "b", "result": {"status": "Success"},
        "convertedObjects": [{"apiVersion": "e.com/v2", "spec": {}}]}});
    assert_eq!(review_response(conversion), Some(converted));
    for malformed in [
        json!(7),
        json!({"kind": "ConversionReview", "request": {"uid": "b", "objects": [7]}}),
    ] {
        assert_eq!(review_response(malformed), None);
    }
}

#[test]
fn rejects_conversion_review_with_oversized_response() {
    let request = json!({"uid": "b", "desiredAPIVersion": "v".repeat(1 << 20), "objects": vec![json!({}); 100]});
    let review = json!({"kind": "ConversionReview", "request": request});
    assert_eq!(review_response(review), None);
}
