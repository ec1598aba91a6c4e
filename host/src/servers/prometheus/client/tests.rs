use serde_json::json;

use super::*;

#[test]
fn answers_are_read() {
    let vector = json!({"status": "success", "warnings": ["partial"], "data": {"resultType": "vector", "result": [
        {"metric": {"__name__": "up", "job": "a"}, "value": [1.5, "2"]},
        {"metric": {"job": "b"}, "value": [1.5, "NaN"]},
    ]}});
    let answer = read(&vector).unwrap();
    assert_eq!(answer.warnings, ["partial"]);
    assert_eq!(
        answer.series[0].labels,
        [("job".to_owned(), "a".to_owned())]
    );
    assert_eq!(answer.series[0].values, [(1.5, 2.0)]);
    assert!(answer.series[1].values.is_empty());
    let matrix = json!({"data": {"resultType": "matrix", "result": [
        {"metric": {}, "values": [[1, "1e3"], [2, "+Inf"]]},
    ]}});
    assert_eq!(
        read(&matrix).unwrap().series[0].values,
        [(1.0, 1000.0), (2.0, f64::INFINITY)]
    );
    let scalar = json!({"data": {"resultType": "scalar", "result": [1, "5"]}});
    assert_eq!(read(&scalar).unwrap().series[0].values, [(1.0, 5.0)]);
    let string = json!({"data": {"resultType": "string", "result": [1, "five"]}});
    assert!(read(&string).unwrap_err().contains("is not numeric"));
}

#[test]
fn access_is_checked_and_keeps_its_secrets() {
    let of = |url: &str| {
        Client::new(&Access {
            url: url.to_owned(),
            ..Access::default()
        })
        .map(|_| ())
        .map_err(|error| error.to_string())
    };
    assert_eq!(of("http://127.0.0.1:9090/prefix/"), Ok(()));
    for url in ["127.0.0.1:9090", "ftp://a", "http://a?b", "http:///x"] {
        assert!(of(url).is_err(), "{url}");
    }
    let message = of("https://me:s3cret@prometheus").unwrap_err();
    assert!(!message.contains("s3cret"), "{message}");

    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("auth");
    std::fs::write(&file, "s3cret\n").unwrap();
    let access = Access {
        url: "http://127.0.0.1:9090".to_owned(),
        basic_auth_file: Some(file.clone()),
        ..Access::default()
    };
    let message = Client::new(&access).unwrap_err().to_string();
    assert!(
        message.contains("USER:PASSWORD") && !message.contains("s3cret"),
        "{message}"
    );
    let access = Access {
        basic_auth_file: None,
        token_file: Some(file),
        ..access
    };
    let client = Client::new(&access).unwrap();
    assert_eq!(
        client.access.authorization().unwrap().unwrap(),
        "Bearer s3cret"
    );
    assert!(!format!("{client:?}").contains("s3cret"));
}

#[test]
fn expressions_survive_the_form() {
    let form = form_encoded(&[("query", "a{b=\"c+d\"} > 1 and x&y".to_owned())]);
    assert_eq!(form, "query=a%7Bb%3D%22c%2Bd%22%7D%20%3E%201%20and%20x%26y");
}
