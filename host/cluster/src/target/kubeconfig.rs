//! Builds a [`kube::Config`] from kubeconfig files, following kubectl's rules: missing files in `KUBECONFIG` are
//! skipped, the first file that defines a name wins, and only the selected context, cluster and user must be valid.
//! Errors name the file, context, user and key.

use std::{
    io,
    path::{Path, PathBuf},
};

use kperf_text::file::{self, FileErrorKind, Kind};
use kube::config::{AuthInfo, Cluster, ExecAuthCluster};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use serde_saphyr::{DuplicateKeyPolicy, from_multiple_with_options};

use crate::target::{
    environment::Environment,
    error::TargetError,
    known_credentials,
    kubeconfig_export::map_paths,
    loaded_config::LoadedConfig,
    server_flags::with_default_scheme,
    validation::{check_cluster, check_user},
};

/// A kubeconfig in which only the names of the contexts, clusters and users have been parsed.
#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Kubeconfig {
    pub(crate) current_context: String,
    contexts: Vec<NamedEntry>,
    clusters: Vec<NamedEntry>,
    users: Vec<NamedEntry>,
}

#[derive(Clone, Deserialize)]
struct NamedEntry {
    #[serde(default)]
    name: String,
    /// The settings are nested under the key `context`, `cluster` or `user`.
    #[serde(flatten)]
    fields: Value,
}

impl Kubeconfig {
    fn entries(&self, kind: &str) -> &[NamedEntry] {
        match kind {
            "context" => &self.contexts,
            "cluster" => &self.clusters,
            _ => &self.users,
        }
    }
}

/// The settings of a context, cluster or user, and their location.
struct LocatedEntry<'f> {
    path: &'f Path,
    settings: &'f Value,
    /// The file, the context and the entry, for error messages.
    origin: String,
}

impl LocatedEntry<'_> {
    fn deserialize<T: Default + DeserializeOwned>(&self) -> Result<T, TargetError> {
        if self.settings.is_null() {
            return Ok(T::default());
        }
        // The parser's own message quotes the value, which may be a secret.
        serde_path_to_error::deserialize(self.settings).map_err(|error| TargetError::Setting {
            origin: self.origin.clone(),
            key: error.path().to_string(),
            reason: "has an invalid value".into(),
        })
    }

    /// Resolves a path relative to the directory of the kubeconfig.
    fn resolve_path(&self, path: &str) -> String {
        let directory = self.path.parent().unwrap_or(Path::new(""));
        directory.join(path).to_string_lossy().into_owned()
    }
}

pub(crate) fn load(
    environment: &Environment,
    path: Option<&Path>,
    context: Option<&str>,
) -> Result<LoadedConfig, TargetError> {
    select_context(&read_files(&kubeconfig_paths(environment, path)?)?, context)
}

pub(crate) fn select_context(
    files: &[(PathBuf, Kubeconfig)],
    context: Option<&str>,
) -> Result<LoadedConfig, TargetError> {
    let file_names = join_file_names(files);
    let mut current_contexts = files.iter().map(|(_, file)| &*file.current_context);
    let selected = context.or_else(|| current_contexts.find(|name| !name.is_empty()));
    let Some(context_name) = selected else {
        return Err(TargetError::NoCurrentContext {
            origin: file_names,
            // Shell-quoted, because users paste a name after `--context`.
            available: available_names(files, "context", |name| kperf_text::shell_quote(name)),
        });
    };
    let context = find_entry(files, "context", context_name, None)?;
    let context_setting = |key: &str| context.settings[key].as_str().unwrap_or_default();

    let cluster_entry = find_entry(
        files,
        "cluster",
        context_setting("cluster"),
        Some(context_name),
    )?;
    let mut cluster: Cluster = cluster_entry.deserialize()?;
    let ca_path = cluster.certificate_authority.as_mut();
    if let Some(path) = ca_path.filter(|path| !path.is_empty()) {
        *path = cluster_entry.resolve_path(path);
    }
    let cluster_origin = cluster_entry.origin;
    let mut warnings = Vec::new();
    let ca_certificates = check_cluster(&mut cluster, &cluster_origin, &mut warnings)?;

    let mut user = AuthInfo::default();
    let mut user_name = "anonymous".to_owned();
    let mut user_origin = format!("{file_names}: context {context_name:?}");
    if !context_setting("user").is_empty() {
        match find_entry(files, "user", context_setting("user"), Some(context_name)) {
            Ok(user_entry) => {
                user = user_entry.deserialize()?;
                map_paths(&mut user, |path| user_entry.resolve_path(path));
                // Register the secrets before unused credentials are dropped: plugins must not see those either.
                known_credentials::register_user(&user);
                check_user(&mut user, &user_entry.origin)?;
                user_origin = user_entry.origin;
                user_name = format!("{:?}", context_setting("user"));
                if let Some(impersonated) =
                    user.impersonate.as_ref().filter(|name| !name.is_empty())
                {
                    user_name.push_str(&format!(" impersonating {impersonated:?}"));
                }
            }
            // kubectl also continues without the user.
            Err(_) => warnings.push(format!(
                "{user_origin}: user {:?} not found; requests are sent without credentials",
                context_setting("user")
            )),
        }
    }

    let mut config = build_config(&cluster, ca_certificates, user, &cluster_origin)?;
    if !context_setting("namespace").is_empty() {
        config.default_namespace = context_setting("namespace").to_owned();
    }
    Ok(LoadedConfig {
        description: format!("context {context_name:?} of {file_names}"),
        context: Some(context_name.to_owned()),
        user: user_name,
        config,
        cluster_origin,
        user_origin,
        proxy_url: cluster.proxy_url,
        warnings,
    })
}

/// Finds an entry; the first file that defines the name wins. `context` is the selected context, for messages.
fn find_entry<'f>(
    files: &'f [(PathBuf, Kubeconfig)],
    kind: &'static str,
    name: &str,
    context: Option<&str>,
) -> Result<LocatedEntry<'f>, TargetError> {
    let context_label = context
        .map(|name| format!(": context {name:?}"))
        .unwrap_or_default();
    let located = files.iter().find_map(|(path, file)| {
        let entry = file.entries(kind).iter().find(|entry| entry.name == name)?;
        Some(LocatedEntry {
            path,
            settings: &entry.fields[kind],
            origin: format!("{}{context_label}: {kind} {name:?}", path.display()),
        })
    });
    located.ok_or_else(|| TargetError::Unknown {
        origin: format!("{}{context_label}", join_file_names(files)),
        kind,
        name: name.to_owned(),
        available: available_names(files, kind, |name| format!("{name:?}")),
    })
}

/// Lists the names of all entries of a kind.
fn available_names(
    files: &[(PathBuf, Kubeconfig)],
    kind: &str,
    quote: impl Fn(&str) -> String,
) -> String {
    let mut names = Vec::new();
    for entry in files.iter().flat_map(|(_, file)| file.entries(kind)) {
        let name = quote(&entry.name);
        if !names.contains(&name) {
            names.push(name);
        }
    }
    if names.is_empty() {
        "none".into()
    } else {
        names.join(", ")
    }
}

/// Builds the configuration without a proxy. kube reads proxy variables differently from Go; see
/// [`crate::target::proxy`].
fn build_config(
    cluster: &Cluster,
    ca_certificates: Option<Vec<Vec<u8>>>,
    user: AuthInfo,
    origin: &str,
) -> Result<kube::Config, TargetError> {
    let invalid_setting = |key: &str, reason: String| TargetError::setting(origin, key, reason);
    let is_insecure = cluster.insecure_skip_tls_verify == Some(true);
    let has_certificate =
        user.client_certificate.is_some() || user.client_certificate_data.is_some();
    let is_https = ca_certificates.is_some() || is_insecure || has_certificate;
    let server = cluster.server.as_deref().unwrap_or_default();
    let url = with_default_scheme(server, if is_https { "https" } else { "http" });
    let url = url
        .parse()
        .map_err(|error| invalid_setting("server", format!("is not a URL ({error})")))?;
    let mut config = kube::Config::new(url);
    config.root_cert = ca_certificates;
    config.accept_invalid_certs = is_insecure;
    config.disable_compression = cluster.disable_compression == Some(true);
    config.tls_server_name.clone_from(&cluster.tls_server_name);
    config.auth_info = user;
    if let Some(exec) = &mut config.auth_info.exec
        && exec.provide_cluster_info
    {
        let info = ExecAuthCluster::try_from(cluster);
        exec.cluster = Some(
            info.map_err(|error| invalid_setting("certificate-authority", error.to_string()))?,
        );
    }
    Ok(config)
}

fn kubeconfig_paths(
    environment: &Environment,
    path: Option<&Path>,
) -> Result<Vec<PathBuf>, TargetError> {
    if let Some(path) = path {
        return Ok(vec![path.to_owned()]);
    }
    let listed = environment.kubeconfig_files();
    if listed.is_empty() {
        return environment
            .home_kubeconfig()
            .map(|path| vec![path])
            .ok_or_else(|| TargetError::NoTarget {
                searched: "KUBECONFIG is not set and there is no home directory".into(),
            });
    }
    let existing: Vec<_> = listed
        .iter()
        .filter(|path| path.exists())
        .cloned()
        .collect();
    if existing.is_empty() {
        return Err(TargetError::NoTarget {
            searched: format!(
                "KUBECONFIG is set to {}, which does not exist",
                join_paths(&listed)
            ),
        });
    }
    Ok(existing)
}

/// Parses a kubeconfig that does not come from a file.
pub(crate) fn parse(text: &str) -> Result<Kubeconfig, TargetError> {
    parse_file(Path::new("kubeconfig"), text)
}

fn parse_file(path: &Path, text: &str) -> Result<Kubeconfig, TargetError> {
    // The parsers' own messages quote the file content, which may include a key or a token.
    let invalid = |position, reason: String| TargetError::Parse {
        path: path.to_owned(),
        position,
        reason,
    };
    let options = serde_saphyr::options! { duplicate_keys: DuplicateKeyPolicy::LastWins };
    let documents: Vec<Value> = from_multiple_with_options(text, options).map_err(|error| {
        let position = error
            .location()
            .map(|location| (location.line(), location.column()));
        invalid(position, "the YAML is malformed".into())
    })?;
    let mut merged = Kubeconfig::default();
    for document in documents.into_iter().map(normalize_like_go) {
        if document.is_null() {
            continue;
        }
        let config: Kubeconfig = serde_path_to_error::deserialize(document)
            .map_err(|error| invalid(None, format!("{} has the wrong type", error.path())))?;
        if merged.current_context.is_empty() {
            merged.current_context = config.current_context;
        }
        merged.contexts.extend(config.contexts);
        merged.clusters.extend(config.clusters);
        merged.users.extend(config.users);
    }
    Ok(merged)
}

/// Normalises a document to match Go's decoder: null means absent, and integers become strings because no kubeconfig
/// setting is a number.
fn normalize_like_go(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields.into_iter();
            // Extensions are passed to exec credential plugins unchanged.
            let fields = fields.map(|(key, value)| match key == "extension" {
                true => (key, value),
                false => (key, normalize_like_go(value)),
            });
            let is_present =
                |(key, value): &(String, Value)| key == "extension" || !value.is_null();
            fields.filter(is_present).collect()
        }
        Value::Array(items) => items
            .into_iter()
            .map(normalize_like_go)
            .filter(|item| !item.is_null())
            .collect(),
        // Converting a float would lose digits, so it stays a float and is rejected, as in kubectl.
        Value::Number(number) if !number.is_f64() => Value::String(number.to_string()),
        other => other,
    }
}

fn read_files(paths: &[PathBuf]) -> Result<Vec<(PathBuf, Kubeconfig)>, TargetError> {
    let files = paths.iter().map(|path| {
        known_credentials::register_file("the kubeconfig of this run", path);
        let unreadable = |source| TargetError::Read {
            origin: "kubeconfig".into(),
            path: path.clone(),
            source,
        };
        let text = file::read(path, Kind::CONFIGURATION).map_err(|error| match error.problem {
            FileErrorKind::Unreadable(source) => unreadable(source),
            FileErrorKind::Directory => unreadable(io::ErrorKind::IsADirectory.into()),
            other => TargetError::Parse {
                path: path.clone(),
                position: None,
                reason: format!("it {other}"),
            },
        })?;
        Ok((path.clone(), parse_file(path, &text)?))
    });
    files.collect()
}

fn join_file_names(files: &[(PathBuf, Kubeconfig)]) -> String {
    join_paths(files.iter().map(|(path, _)| path))
}

fn join_paths<'p>(paths: impl IntoIterator<Item = &'p PathBuf>) -> String {
    let names = paths.into_iter().map(|path| path.display().to_string());
    names.collect::<Vec<_>>().join(", ")
}
