use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use serde_json::json;

use super::*;

fn search(secrets: &[&str]) -> Search {
    let secret = |text: &&str| Secret {
        name: format!("secret of length {}", text.len()),
        text: (*text).into(),
    };
    Search::new(Arc::new(secrets.iter().map(secret).collect())).unwrap()
}

fn is_found(search: &Search, text: &str) -> bool {
    let mut plain = Plain::default();
    plain.push(text.as_bytes());
    search.find(&plain).is_some()
}

#[test]
fn a_secret_is_found_however_it_is_written() {
    let numbers: String = (100..200).map(|number| format!("{number:x}.")).collect();
    let token = format!("to/ken?>~{numbers}");
    for secret in [&*token, "t0k3n-1", "it's <\"mine\">", "pässwörd&\\n"] {
        let search = search(&[secret]);
        for before in ["", "a", "ab", "abc"] {
            let text = format!("{before}{secret} behind it");
            let wrapped = |text: &str| {
                let lines = text.as_bytes().chunks(76);
                let lines = lines.map(|line| String::from_utf8_lossy(line).into_owned());
                lines.collect::<Vec<_>>().join("\n    ")
            };
            let json = json!({"text": text}).to_string();
            let within = json!({"last-applied": json}).to_string();
            for written in [
                text.clone(),
                json.clone(),
                within,
                serde_yaml::to_string(&json!({"text": text})).unwrap(),
                format!("text: '{}'", text.replace('\'', "''")),
                STANDARD.encode(&text),
                URL_SAFE.encode(&text),
                wrapped(&STANDARD.encode(&text)),
                wrapped(&STANDARD.encode(STANDARD.encode(&text))),
                json!({"text": wrapped(&STANDARD.encode(&text))}).to_string(),
                format!("DOMAIN\\{secret}"),
            ] {
                assert!(is_found(&search, &written), "{secret}: {written}");
            }
        }
        assert!(!is_found(
            &search,
            &format!("{}x", &token[..token.len() - 1])
        ));
    }
}

#[test]
fn keys_and_tokens_are_found_whoever_they_belong_to() {
    let nothing_own = search(&[]);
    let key = "-----BEGIN EC PRIVATE KEY-----\nMHcCAQEEIIrY\n";
    let token = "eyJhbGciOiJSUzI1NiIsImtpZCI6IjEifQ.e30.c2ln";
    for text in [key, token] {
        assert!(is_found(&nothing_own, text));
        assert!(is_found(
            &nothing_own,
            &format!("tls.key: {}", STANDARD.encode(text))
        ));
    }
    for text in [
        "",
        "users: 3",
        "-----BEGIN CERTIFICATE-----",
        "kind: Secret",
    ] {
        assert!(!is_found(&nothing_own, text), "{text}");
    }
}

/// Uses enough secrets to need more than one matcher.
#[test]
fn each_secret_is_called_by_its_name() {
    let secrets: Vec<String> = (10..30).map(|length| "x".repeat(length) + "!").collect();
    let secrets: Vec<&str> = secrets.iter().map(String::as_str).rev().collect();
    let search = search(&secrets);
    assert!(search.parts.len() > 1);
    let mut text = Plain::default();
    text.push(format!("a{}", secrets[0]).as_bytes());
    assert!(search.find(&text).unwrap().starts_with("secret of length "));
}

#[test]
fn words_that_anybody_uses_are_no_secrets() {
    assert!(!is_found(&search(&["admin"]), "user: admin"));
    assert!(is_found(&search(&["s3cret"]), "password: s3cret"));
}
