use serde_json::json;

use super::*;

#[test]
fn parses_vector_matrix_and_scalar_responses() {
    let vector = json!({"status": "success", "warnings": ["partial"], "data": {"resultType": "vector", "result": [
        {"metric": {"__name__": "up", "job": "a"}, "value": [1.5, "2"]},
        {"metric": {"job": "b"}, "value": [1.5, "NaN"]},
    ]}});
    let response = parse_response(&vector).unwrap();
    assert_eq!(response.warnings, ["partial"]);
    assert_eq!(
        response.series[0].labels,
        [("job".to_owned(), "a".to_owned())]
    );
    assert_eq!(response.series[0].values, [(1.5, 2.0)]);
    assert!(response.series[1].values.is_empty());
    let matrix = json!({"data": {"resultType": "matrix", "result": [
        {"metric": {}, "values": [[1, "1e3"], [2, "+Inf"]]},
    ]}});
    assert_eq!(
        parse_response(&matrix).unwrap().series[0].values,
        [(1.0, 1000.0), (2.0, f64::INFINITY)]
    );
    let scalar = json!({"data": {"resultType": "scalar", "result": [1, "5"]}});
    assert_eq!(
        parse_response(&scalar).unwrap().series[0].values,
        [(1.0, 5.0)]
    );
    let string = json!({"data": {"resultType": "string", "result": [1, "five"]}});
    assert!(
        parse_response(&string)
            .unwrap_err()
            .contains("is not numeric")
    );
}

#[test]
fn validates_client_config_without_leaking_secrets() {
    let try_url = |url: &str| {
        Client::new(&ClientConfig {
            url: url.to_owned(),
            ..ClientConfig::default()
        })
        .map(|_| ())
        .map_err(|error| error.to_string())
    };
    assert_eq!(try_url("http://127.0.0.1:9090/prefix/"), Ok(()));
    for url in ["127.0.0.1:9090", "ftp://a", "http://a?b", "http:///x"] {
        assert!(try_url(url).is_err(), "{url}");
    }
    let message = try_url("https://me:s3cret@prometheus").unwrap_err();
    assert!(!message.contains("s3cret"), "{message}");

    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("auth");
    std::fs::write(&file, "s3cret\n").unwrap();
    let config = ClientConfig {
        url: "http://127.0.0.1:9090".to_owned(),
        basic_auth_file: Some(file.clone()),
        ..ClientConfig::default()
    };
    let message = Client::new(&config).unwrap_err().to_string();
    assert!(
        message.contains("USER:PASSWORD") && !message.contains("s3cret"),
        "{message}"
    );
    let config = ClientConfig {
        basic_auth_file: None,
        token_file: Some(file),
        ..config
    };
    let client = Client::new(&config).unwrap();
    assert_eq!(
        client.config.authorization().unwrap().unwrap(),
        "Bearer s3cret"
    );
    assert!(!format!("{client:?}").contains("s3cret"));
}

#[test]
fn form_encoding_escapes_promql_characters() {
    let form = form_encode(&[("query", "a{b=\"c+d\"} > 1 and x&y".to_owned())]);
    assert_eq!(form, "query=a%7Bb%3D%22c%2Bd%22%7D+%3E+1+and+x%26y");
}

#[test]
fn keeps_metric_names_that_distinguish_series() {
    let series = ["a", "b"].map(|name| json!({"metric": {"__name__": name}, "value": [1, "2"]}));
    let vector = json!({"data": {"resultType": "vector", "result": series}});
    let response = parse_response(&vector).unwrap();
    assert_eq!(
        response.series[1].labels,
        [("__name__".to_owned(), "b".to_owned())]
    );
}
