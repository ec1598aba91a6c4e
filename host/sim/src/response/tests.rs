use super::*;

fn accept(text: &str) -> Result<Accept, u16> {
    let mut headers = HeaderMap::new();
    headers.insert(ACCEPT, text.parse().unwrap());
    Accept::from_headers(&headers, true).map_err(|s| s.code)
}

#[test]
fn negotiates_first_supported_media_type() {
    let plain = Accept::default();
    let table = Accept {
        shape: Shape::Table,
        ..plain
    };
    let protobuf = Accept {
        format: Format::Protobuf,
        ..plain
    };
    assert_eq!(Accept::from_headers(&HeaderMap::new(), true), Ok(plain));
    for (text, expected) in [
        ("application/json, */*", Ok(plain)),
        ("application/vnd.kubernetes.protobuf, */*", Ok(protobuf)),
        (
            "application/vnd.kubernetes.protobuf;as=Table;v=v1;g=meta.k8s.io,application/json",
            Ok(plain),
        ),
        (
            "application/json;as=Table;v=v1;g=meta.k8s.io,application/json",
            Ok(table),
        ),
        (
            "application/json;as=Table;v=v1beta1;g=meta.k8s.io,application/json",
            Ok(plain),
        ),
        (
            "application/yaml",
            Ok(Accept {
                format: Format::Yaml,
                ..plain
            }),
        ),
        ("text/html", Err(406)),
        ("application/*", Err(406)),
    ] {
        assert_eq!(accept(text), expected, "{text}");
    }
}
