//! The result of an API request before it becomes an HTTP response, and the formats that a client accepts.

use bytes::Bytes;
use http::{HeaderMap, StatusCode, header::ACCEPT};
use serde_json::Value;

use crate::{cbor, protobuf, response_body::Body, status_errors::Status};

pub(crate) const JSON: &str = "application/json";
pub(crate) const YAML: &str = "application/yaml";
/// The supported media types for objects, as listed in error messages.
pub(crate) const OBJECT_TYPES: &str = "application/json, application/yaml";
pub(crate) const TEXT: &str = "text/plain; charset=utf-8";

pub(crate) struct ApiResponse {
    pub(crate) code: StatusCode,
    pub(crate) content_type: &'static str,
    pub(crate) body: Body,
    /// True if the body is compressed with gzip.
    pub(crate) is_gzip: bool,
    pub(crate) retry_after_secs: Option<u64>,
}

impl ApiResponse {
    pub(crate) fn new(code: StatusCode, content_type: &'static str, body: Body) -> Self {
        Self {
            code,
            content_type,
            body,
            is_gzip: false,
            retry_after_secs: None,
        }
    }

    pub(crate) fn text(code: StatusCode, text: impl Into<Bytes>) -> Self {
        Self::new(code, TEXT, Body::Whole(text.into()))
    }

    /// A response without a body and without a `Content-Type`.
    pub(crate) fn empty(code: StatusCode) -> Self {
        Self::new(code, "", Body::Whole(Bytes::new()))
    }

    pub(crate) fn json(value: &Value) -> Self {
        Self::value(StatusCode::OK, value, &Accept::default())
    }

    pub(crate) fn value(code: StatusCode, value: &Value, accept: &Accept) -> Self {
        let (content_type, body) = match accept.format {
            Format::Json => (JSON, format!("{value}\n").into()),
            Format::Yaml => (YAML, to_yaml(value).into()),
            Format::Cbor => (cbor::MEDIA_TYPE, cbor::encode(value).into()),
            Format::Protobuf => {
                let object = protobuf::encode(value).unwrap_or_default();
                (protobuf::MEDIA_TYPE, object.into())
            }
        };
        Self::new(code, content_type, Body::Whole(body))
    }

    /// An error response in the format that the client accepts, or in JSON if it accepts no supported format.
    pub(crate) fn from_status(status: &Status, headers: &HeaderMap) -> Self {
        // A Status can be encoded as protobuf, even if it concerns a custom resource.
        let has_protobuf = true;
        let accept = match Accept::from_headers(headers, has_protobuf) {
            Ok(accept) if status.code != 406 => accept,
            _ => Accept::default(),
        };
        let code = StatusCode::from_u16(status.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        Self {
            retry_after_secs: status.retry_after_secs,
            ..Self::value(code, &status.to_value(), &accept)
        }
    }

    /// kube-apiserver's response to an unknown path.
    pub(crate) fn page_not_found() -> Self {
        Self::text(StatusCode::NOT_FOUND, &b"404 page not found\n"[..])
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Shape {
    #[default]
    Object,
    /// `meta.k8s.io/v1` Table.
    Table,
    /// `meta.k8s.io/v1` PartialObjectMetadata and its list.
    Metadata,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Format {
    #[default]
    Json,
    Yaml,
    Cbor,
    Protobuf,
}

/// The response representation that was negotiated from the `Accept` headers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Accept {
    pub(crate) shape: Shape,
    pub(crate) format: Format,
}

impl Accept {
    /// Selects the first supported media type in the `Accept` headers, or fails with 406. Custom resources do not
    /// support protobuf.
    pub(crate) fn from_headers(headers: &HeaderMap, has_protobuf: bool) -> Result<Self, Status> {
        let (mut has_media_type, mut has_known_type) = (false, false);
        for header in headers.get_all(ACCEPT) {
            let text = header
                .to_str()
                .map_err(|_| Status::not_acceptable(OBJECT_TYPES))?;
            for media in text.split(',') {
                has_media_type = true;
                has_known_type |= is_known_media_type(media);
                let accept = parse_media_type(media);
                if let Some(accept) =
                    accept.filter(|accept| has_protobuf || accept.format != Format::Protobuf)
                {
                    return Ok(accept);
                }
            }
        }
        // The real server has two messages for 406: its router rejects unknown media types, and its handler rejects a known
        // type that cannot represent the response.
        if has_known_type {
            Err(Status::not_acceptable(OBJECT_TYPES))
        } else if has_media_type {
            Err(Status::no_acceptable_representation())
        } else {
            Ok(Self::default())
        }
    }
}

/// True if kube-apiserver's router accepts this media type.
fn is_known_media_type(media: &str) -> bool {
    let name = media.split(';').next().unwrap_or_default().trim();
    matches!(
        name,
        "*/*" | JSON | YAML | cbor::MEDIA_TYPE | protobuf::MEDIA_TYPE
    )
}

fn parse_media_type(media: &str) -> Option<Accept> {
    let mut parts = media.split(';').map(str::trim);
    let format = match parts.next()? {
        JSON | "*/*" | "" => Format::Json,
        YAML => Format::Yaml,
        cbor::MEDIA_TYPE => Format::Cbor,
        protobuf::MEDIA_TYPE => Format::Protobuf,
        _ => return None,
    };
    let (mut shape, mut group_matches, mut version_matches) = (Shape::Object, true, true);
    for parameter in parts {
        match parameter.split_once('=').unwrap_or((parameter, "")) {
            ("as", "Table") => shape = Shape::Table,
            ("as", "PartialObjectMetadata" | "PartialObjectMetadataList") => {
                shape = Shape::Metadata
            }
            ("as", _) | ("stream", _) => return None,
            ("g", g) => group_matches = g == "meta.k8s.io",
            ("v", v) => version_matches = v == "v1",
            _ => {}
        }
    }
    let is_supported = shape != Shape::Table || matches!(format, Format::Json | Format::Yaml);
    (group_matches && version_matches && is_supported).then_some(Accept { shape, format })
}

pub(crate) fn to_yaml(value: &Value) -> String {
    // libyaml, from which Go's parsers derive, rejects a block scalar that starts with a tab.
    let options = serde_saphyr::ser_options! { prefer_block_scalars: false };
    // YAML can represent every JSON value.
    serde_saphyr::to_string_with_options(value, options).unwrap_or_default()
}

#[cfg(test)]
mod tests;
