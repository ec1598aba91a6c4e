use super::*;

#[test]
fn reports_missing_and_invalid_manifest_fields() {
    for (text, expected) in [
        ("", "not valid JSON"),
        ("[]", "no metadata"),
        (
            r#"{"kind":"Pod","metadata":{"name":"x"}}"#,
            "no apiVersion: Pod x",
        ),
        (r#"{"apiVersion":"v1","metadata":{"name":"x"}}"#, "no kind"),
        (r#"{"apiVersion":"v1","kind":"Pod"}"#, "no metadata"),
        (
            r#"{"apiVersion":"v1","kind":"Pod","metadata":{}}"#,
            "metadata.name",
        ),
        (
            r#"{"apiVersion":1,"kind":"Pod","metadata":{}}"#,
            "apiVersion must be a string",
        ),
    ] {
        let failure = Manifest::parse(text).unwrap_err();
        assert!(failure.message.contains(expected), "{text}: {failure}");
    }
    let manifest = Manifest::parse(
        r#"{"apiVersion":"v1","kind":"Pod","metadata":{"namespace":"a","generateName":"x-"}}"#,
    )
    .unwrap();
    assert_eq!(
        (manifest.namespace.as_str(), manifest.name.as_str()),
        ("a", "")
    );
}
