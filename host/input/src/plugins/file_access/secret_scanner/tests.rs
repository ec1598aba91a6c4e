use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use serde_json::json;

use super::*;

fn scanner_for(secrets: &[&str]) -> SecretScanner {
    let secret = |text: &&str| Secret {
        name: format!("secret of length {}", text.len()),
        text: (*text).into(),
    };
    SecretScanner::new(Arc::new(secrets.iter().map(secret).collect())).unwrap()
}

fn is_found(scanner: &SecretScanner, text: &str) -> bool {
    let mut normalised = NormalisedText::default();
    normalised.push(text.as_bytes());
    scanner.find(&normalised).is_some()
}

#[test]
fn detects_secret_in_json_yaml_and_base64() {
    let numbers: String = (100..200).map(|number| format!("{number:x}.")).collect();
    let token = format!("to/ken?>~{numbers}");
    for secret in [&*token, "t0k3n-1", "it's <\"mine\">", "pässwörd&\\n"] {
        let scanner = scanner_for(&[secret]);
        for prefix in ["", "a", "ab", "abc"] {
            let text = format!("{prefix}{secret} behind it");
            let wrapped = |text: &str| {
                let lines = text
                    .as_bytes()
                    .chunks(76)
                    .map(|line| String::from_utf8_lossy(line).into_owned());
                lines.collect::<Vec<_>>().join("\n    ")
            };
            let json = json!({"text": text}).to_string();
            let nested = json!({"last-applied": json}).to_string();
            for encoded in [
                text.clone(),
                json.clone(),
                nested,
                crate::yaml_value::to_string(&json!({"text": text})).unwrap(),
                format!("text: '{}'", text.replace('\'', "''")),
                STANDARD.encode(&text),
                URL_SAFE.encode(&text),
                wrapped(&STANDARD.encode(&text)),
                wrapped(&STANDARD.encode(STANDARD.encode(&text))),
                json!({"text": wrapped(&STANDARD.encode(&text))}).to_string(),
                format!("DOMAIN\\{secret}"),
            ] {
                assert!(is_found(&scanner, &encoded), "{secret}: {encoded}");
            }
        }
        assert!(!is_found(
            &scanner,
            &format!("{}x", &token[..token.len() - 1])
        ));
    }
}

#[test]
fn detects_unregistered_private_keys_and_jwts() {
    let scanner = scanner_for(&[]);
    let key = "-----BEGIN EC PRIVATE KEY-----\nMHcCAQEEIIrY\n";
    let token = "eyJhbGciOiJSUzI1NiIsImtpZCI6IjEifQ.e30.c2ln";
    for text in [key, token] {
        assert!(is_found(&scanner, text));
        assert!(is_found(
            &scanner,
            &format!("tls.key: {}", STANDARD.encode(text))
        ));
    }
    for text in [
        "",
        "users: 3",
        "-----BEGIN CERTIFICATE-----",
        "kind: Secret",
    ] {
        assert!(!is_found(&scanner, text), "{text}");
    }
}

/// Uses enough secrets to need more than one matcher.
#[test]
fn names_detected_secret_when_many_secrets_are_registered() {
    let secrets: Vec<String> = (10..30).map(|length| "x".repeat(length) + "!").collect();
    let secrets: Vec<&str> = secrets.iter().map(String::as_str).rev().collect();
    let scanner = scanner_for(&secrets);
    assert!(scanner.matchers.len() > 1);
    let mut text = NormalisedText::default();
    text.push(format!("a{}", secrets[0]).as_bytes());
    assert!(
        scanner
            .find(&text)
            .unwrap()
            .starts_with("secret of length ")
    );
}

#[test]
fn ignores_secrets_shorter_than_six_bytes() {
    assert!(!is_found(&scanner_for(&["admin"]), "user: admin"));
    assert!(is_found(&scanner_for(&["s3cret"]), "password: s3cret"));
}
