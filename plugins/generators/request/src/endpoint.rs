//! Determines the method, the path and the body of a request, from either `path` or `verb`.

use kperf_sdk::generator::prelude::*;

use crate::{
    body::Document,
    config::{PatchType, RequestConfig, Verb, invalid},
    scope::{Piece, Scope},
    selectors,
    url::Url,
};

pub(crate) struct Endpoint<'a> {
    pub(crate) method: String,
    pub(crate) url: Url<'a>,
    pub(crate) body: Option<Document>,
    /// For a `verb` on one named object: the `apiVersion`, `kind` and `metadata` that identify the object.
    pub(crate) object: Option<Value>,
    /// Names the keys that have no effect.
    pub(crate) warning: Option<String>,
}

impl<'a> Endpoint<'a> {
    /// `is_json` is false if the user has set a content type other than JSON.
    pub(crate) fn resolve(
        config: &RequestConfig,
        is_json: bool,
        scope: &'a Scope,
    ) -> Result<Self, Failure> {
        match (&config.path, config.verb) {
            (Some(path), None) => Self::from_path(path, config, is_json, scope),
            (None, Some(verb)) => Self::from_verb(verb, config, scope),
            (Some(_), Some(_)) => Err(invalid(
                "verb",
                "set either `verb` or `path`; with `path`, use `method`",
            )),
            (None, None) => Err(invalid(
                "",
                "a request needs either `path`, or `verb` with `manifest` or `file`",
            )),
        }
    }

    fn from_path(
        path: &str,
        config: &RequestConfig,
        is_json: bool,
        scope: &'a Scope,
    ) -> Result<Self, Failure> {
        if config.manifest.is_some() {
            return Err(invalid(
                "manifest",
                "requires `verb`; with `path`, use `body`",
            ));
        }
        if config.subresource.is_some() {
            return Err(invalid(
                "subresource",
                "requires `verb`; append the subresource to `path` instead",
            ));
        }
        let method = config
            .method
            .as_deref()
            .unwrap_or("GET")
            .to_ascii_uppercase();
        if method.is_empty()
            || method == "CONNECT"
            || !method.bytes().all(|byte| byte.is_ascii_uppercase())
        {
            return Err(invalid(
                "method",
                "expected an HTTP method such as GET, POST, PUT, PATCH or DELETE",
            ));
        }
        if matches!(
            method.as_str(),
            "LIST" | "CREATE" | "UPDATE" | "APPLY" | "DELETECOLLECTION" | "WATCH"
        ) {
            let message = "this is a Kubernetes verb; expected an HTTP method such as GET, POST, PUT, PATCH or DELETE";
            return Err(invalid("method", message));
        }
        let body = match (&config.body, &config.file) {
            (Some(_), Some(_)) => return Err(invalid("file", "set either `body` or `file`")),
            (Some(body), None) => Some(Document::inline("body", body)),
            (None, Some(file)) => Some(Document::read(file, is_json)?),
            (None, None) => None,
        };
        if body.is_some() && config.method.is_none() {
            return Err(invalid(
                "path",
                "a request with a body needs a `method`, such as POST",
            ));
        }
        Ok(Self {
            method,
            url: Url::parse(path, scope).map_err(|message| invalid("path", message))?,
            body,
            object: None,
            warning: None,
        })
    }

    fn from_verb(verb: Verb, config: &RequestConfig, scope: &'a Scope) -> Result<Self, Failure> {
        if config.method.is_some() {
            return Err(invalid(
                "method",
                "requires `path`; `verb` determines the method",
            ));
        }
        let manifest = match (&config.manifest, &config.file) {
            (Some(manifest), None) => Document::inline("manifest", manifest),
            (None, Some(file)) => Document::read(file, true)?,
            (Some(_), Some(_)) => return Err(invalid("file", "set either `manifest` or `file`")),
            (None, None) => return Err(invalid("verb", "requires `manifest` or `file`")),
        };
        let on_collection = matches!(verb, Verb::List | Verb::DeleteCollection);
        if on_collection && config.subresource.is_some() {
            return Err(invalid("subresource", "a collection has no subresources"));
        }
        let needs_name = !on_collection && (verb != Verb::Create || config.subresource.is_some());
        let locate = |failure| manifest.locate(&failure);
        let object = identify(&manifest.value, scope).map_err(locate)?;
        let mut url = object_url(object, needs_name, scope).map_err(locate)?;
        if let Some(subresource) = &config.subresource {
            url.push_name(subresource)
                .map_err(|message| invalid("subresource", message))?;
        }
        let warning = match verb {
            Verb::DeleteCollection => {
                selectors::push(&mut url, &object["metadata"], config).map_err(locate)?
            }
            // A file usually has the manifest of other requests too.
            Verb::List if config.manifest.is_some() => {
                selectors::list_warning(&object["metadata"], config)
            }
            _ => None,
        };
        let misplaced = selectors::misplaced_key_warning(object);
        let is_named = object.pointer("/metadata/name").is_some();
        let is_object_or_status = config
            .subresource
            .as_ref()
            .is_none_or(|name| name == "status");
        let object = (is_named && !on_collection && is_object_or_status).then(|| object.clone());
        let (method, sends_manifest) = match verb {
            Verb::Get | Verb::List => ("GET", false),
            Verb::Create => ("POST", true),
            Verb::Update => ("PUT", true),
            Verb::Patch | Verb::Apply => ("PATCH", true),
            Verb::Delete | Verb::DeleteCollection => ("DELETE", false),
        };
        let warning = misplaced.filter(|_| !sends_manifest).or(warning);
        let body = match &config.body {
            Some(_) if method == "GET" => {
                return Err(invalid("body", "`get` and `list` have no body"));
            }
            Some(body) => Some(Document::inline("body", body)),
            None if config.patch_type == Some(PatchType::Json) => {
                return Err(invalid(
                    "patchType",
                    "a JSON patch requires `body`, a list of operations",
                ));
            }
            None => sends_manifest.then_some(manifest),
        };
        Ok(Self {
            method: method.to_owned(),
            url,
            body,
            object,
            warning,
        })
    }
}

/// Returns the manifest that identifies the object. For a captured object, it is the manifest of the capturing step.
fn identify<'a>(manifest: &'a Value, scope: &'a Scope) -> Result<&'a Value, Failure> {
    if manifest.is_object() {
        return Ok(manifest);
    }
    let Some(slot) = scope.single_capture(manifest) else {
        // An undefined variable has a more precise message.
        if let Some(text) = manifest
            .as_str()
            .filter(|text| scope.single_reference(text).is_some())
        {
            scope
                .resolve(text, None)
                .map_err(|message| invalid("", message))?;
        }
        let message = "expected an object with `apiVersion` and `kind`, or a variable that an earlier step has captured; \
                       to read a file, use `file`";
        return Err(invalid("", message));
    };
    let captured = scope
        .captured
        .get(slot)
        .and_then(|variable| variable.manifest.as_ref());
    captured.ok_or_else(|| {
        let message = "the variable must be captured with the pointer \"\" by a `verb` on an object with a `name`, not a `generateName`; otherwise, \
                       identify the object in `manifest` and send the variable as `body`";
        invalid("", message)
    })
}

fn object_url<'a>(object: &Value, needs_name: bool, scope: &'a Scope) -> Result<Url<'a>, Failure> {
    let api_version = constant_field(object, "apiVersion", scope)?;
    let kind = constant_field(object, "kind", scope)?;
    let mut url = Url::new(scope);
    // Appends `name` to the path. An error is reported at the manifest's `key`.
    let mut push =
        |key: &str, name: &str| url.push_name(name).map_err(|message| invalid(key, message));
    let prefix = match api_version.split_once('/') {
        Some((group, version)) => vec!["apis", group, version],
        None => vec!["api", api_version.as_str()],
    };
    for segment in prefix {
        push("apiVersion", segment).map_err(|_| {
            invalid(
                "apiVersion",
                "expected `VERSION` or `GROUP/VERSION`, such as `apps/v1`",
            )
        })?;
    }
    let resource =
        discover(&api_version, &kind).map_err(|failure| invalid("kind", failure.message))?;
    let metadata = |field: &str| match object
        .get("metadata")
        .and_then(|metadata| metadata.get(field))
    {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Ok(Some(text.as_str()).filter(|text| !text.is_empty())),
        Some(_) => Err(invalid(&format!("metadata.{field}"), "expected a string")),
    };
    if resource.namespaced {
        let default = if scope.namespace.is_some() {
            "$namespace"
        } else {
            "default"
        };
        push("kind", "namespaces")?;
        push(
            "metadata.namespace",
            metadata("namespace")?.unwrap_or(default),
        )?;
    }
    push("kind", &resource.plural)?;
    if needs_name {
        let missing = || invalid("metadata", "this verb requires `metadata.name`");
        push("metadata.name", metadata("name")?.ok_or_else(missing)?)?;
    }
    Ok(url)
}

fn constant_field(object: &Value, key: &str, scope: &Scope) -> Result<String, Failure> {
    let text = object
        .get(key)
        .and_then(Value::as_str)
        .filter(|text| !text.is_empty());
    let text = text.ok_or_else(|| invalid("", format!("the manifest has no `{key}`")))?;
    let pieces = scope
        .resolve(text, None)
        .map_err(|message| invalid(key, message))?;
    pieces
        .into_iter()
        .map(|piece| match piece {
            Piece::Literal(text) | Piece::Constant(text) => Ok(text),
            Piece::Generated(_) | Piece::Padding(_) | Piece::Captured(_) => {
                Err(invalid(key, "must be the same in every request"))
            }
        })
        .collect()
}
