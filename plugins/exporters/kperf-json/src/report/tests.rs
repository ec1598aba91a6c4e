use super::*;

#[test]
fn server_url_is_inserted_only_into_verb_and_path_names() {
    let server = "https://10.0.0.1:443";
    for (name, expected) in [
        (
            "LIST /api/v1/pods?a=b",
            "LIST https://10.0.0.1:443/api/v1/pods?a=b",
        ),
        ("POD_LOG /log", "POD_LOG https://10.0.0.1:443/log"),
        ("warm up", "warm up"),
        ("list /api", "list /api"),
        ("GET https://elsewhere/", "GET https://elsewhere/"),
        ("/api", "/api"),
        (" /api", " /api"),
        ("", ""),
    ] {
        assert_eq!(url_key(name, server), expected);
    }
}

#[test]
fn end_timestamp_adds_response_time_to_scheduled_time() {
    assert_eq!(
        end_timestamp(1_700_000_000_000_001, 999),
        "2023-11-14T22:13:20.000001999Z"
    );
}
