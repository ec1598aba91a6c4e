//! A plugin's manifest, and the custom section from which the host reads it without compiling the plugin.
//!
//! The section is a snapshot of what the plugin's `describe` and `wanted-grants` return, as JSON. Those functions remain
//! the source: a component does not need the section, and loading fails if the two disagree.

mod declarations;
mod named_results;

use std::ops::Range;

use kperf_text::one_line;
use serde_json::{Value, json};
use wasmparser::BinaryReader;

pub use self::declarations::{CommonKeysOptIn, Declarations, QueryFiles, Role, SetupOptions};
use crate::{
    bindings_v0_1::kperf::core::vocabulary::PluginInfo,
    config_schema::Schema,
    error::{Phase, PluginError, PluginErrorDetails},
    inspect::World,
    limits::Limits,
};

const SECTION_NAME: &str = "kperf:manifest";
const CUSTOM_SECTION_ID: u8 = 0;
/// The magic bytes, version and layer at the start of a component.
const PREAMBLE_BYTES: usize = 8;
const MAX_WANTED_GRANTS: usize = 64;
pub(crate) const UPDATE_HINT: &str =
    "update the manifest with `kperf-host plugin component FILE --output FILE`";

/// A plugin's description of itself, validated and safe to print.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginManifest {
    /// Lower-case words joined by `-` or `_`.
    pub name: String,
    /// Semantic version.
    pub version: String,
    pub summary: String,
    pub world: World,
    /// JSON Schema.
    pub config_schema: Value,
    pub declarations: Declarations,
    /// The grants that a benchmark requests, unparsed.
    pub wanted_grants: Vec<String>,
}

/// An error code and a message.
type Invalid = (&'static str, String);

impl PluginManifest {
    /// Returns a manifest without name, version and summary.
    pub fn from_schema(config_schema: Value, world: World) -> Self {
        Self {
            name: String::new(),
            version: String::new(),
            summary: String::new(),
            world,
            declarations: Declarations::parse(&config_schema, world),
            config_schema,
            wanted_grants: Vec::new(),
        }
    }

    /// Validates what a plugin's `describe` returned.
    pub(crate) fn from_description(
        info: PluginInfo,
        world: World,
        limits: &Limits,
    ) -> Result<Self, Invalid> {
        check_size(
            "configuration schema",
            info.config_schema.len(),
            limits.schema_bytes,
        )?;
        let schema = Schema::parse(&info.config_schema).map_err(|reason| {
            let reason = one_line(&reason, 300);
            (
                "invalid-schema",
                format!("the configuration schema is {reason}"),
            )
        })?;
        Self {
            name: info.name,
            version: info.version,
            summary: info.summary,
            ..Self::from_schema(schema.document().clone(), world)
        }
        .validated()
    }

    /// Parses and validates the content of a manifest section. Unknown keys are ignored, so that later versions can add
    /// some. `label` identifies the origin in error messages.
    pub fn from_json(label: &str, json: &[u8]) -> Result<Self, PluginError> {
        Self::parse(json).map_err(|(code, message)| {
            PluginError::new(PluginErrorDetails {
                plugin: label.to_owned(),
                phase: Some(Phase::Inspect),
                code,
                message,
                ..PluginErrorDetails::default()
            })
        })
    }

    fn parse(json: &[u8]) -> Result<Self, Invalid> {
        check_size("manifest", json.len(), 2 * Limits::default().schema_bytes)?;
        let malformed = |reason: String| {
            (
                "invalid-manifest",
                format!("the plugin's manifest {reason}"),
            )
        };
        let mut document: Value = serde_json::from_slice(json)
            .map_err(|error| malformed(format!("is not valid JSON: {error}")))?;
        let config_schema = document
            .get_mut("configSchema")
            .map(Value::take)
            .filter(Value::is_object)
            .ok_or_else(|| malformed("lacks the object `configSchema`".to_owned()))?;
        let text = |key: &str| {
            document[key]
                .as_str()
                .map(str::to_owned)
                .ok_or_else(|| malformed(format!("lacks the string `{key}`")))
        };
        let world = text("world")?;
        let world = World::from_name(&world).ok_or_else(|| {
            malformed(format!("has the unknown world `{}`", one_line(&world, 80)))
        })?;
        let wanted_grants = document["wantedGrants"].as_array().into_iter().flatten();
        Self {
            name: text("name")?,
            version: text("version")?,
            summary: text("summary")?,
            ..Self::from_schema(config_schema, world)
        }
        .with_wanted_grants(wanted_grants.filter_map(Value::as_str))
        .validated()
    }

    pub(crate) fn with_wanted_grants(
        self,
        grants: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Self {
        let grants = grants.into_iter().take(MAX_WANTED_GRANTS);
        Self {
            wanted_grants: grants.map(|grant| one_line(grant.as_ref(), 300)).collect(),
            ..self
        }
    }

    fn validated(self) -> Result<Self, Invalid> {
        if !is_plugin_name(&self.name) {
            return Err((
                "malformed-identity",
                format!(
                    "invalid plugin name `{}`: use lower-case words joined by `-` or `_`, at most 64 bytes in total",
                    one_line(&self.name, 80)
                ),
            ));
        }
        if self.version.len() > 64 || semver::Version::parse(&self.version).is_err() {
            return Err((
                "malformed-identity",
                format!(
                    "invalid plugin version `{}`: expected a semantic version such as 1.2.3",
                    one_line(&self.version, 80)
                ),
            ));
        }
        Ok(Self {
            summary: one_line(&self.summary, 300),
            ..self
        })
    }

    /// The content of the manifest section.
    #[must_use]
    pub fn to_json(&self) -> String {
        json!({
            "name": self.name,
            "version": self.version,
            "summary": self.summary,
            "world": self.world.as_str(),
            "wantedGrants": self.wanted_grants,
            "configSchema": self.config_schema,
        })
        .to_string()
    }

    /// True if this manifest, read from a section, is the snapshot of `described`.
    pub(crate) fn is_snapshot_of(&self, described: &Self) -> bool {
        // Writing and reading a manifest may round the last digit of a number, or shorten a truncated text again.
        self == described
            || Self::parse(described.to_json().as_bytes()).is_ok_and(|copy| *self == copy)
    }
}

fn check_size(subject: &str, bytes: usize, limit: usize) -> Result<(), Invalid> {
    if bytes <= limit {
        return Ok(());
    }
    let limit = kperf_text::bytes(limit as u64);
    let message = format!("the {subject} has {bytes} bytes, which exceeds the limit of {limit}");
    Err(("invalid-schema", message))
}

/// Lower-case words of letters and digits, joined by single `-` or `_`.
fn is_plugin_name(name: &str) -> bool {
    name.len() <= 64
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.split(['-', '_']).all(|word| {
            !word.is_empty()
                && word
                    .bytes()
                    .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit())
        })
}

/// A component, divided at its manifest section.
pub(crate) struct Parts<'a> {
    /// The bytes before and after the section.
    pub(crate) code: [&'a [u8]; 2],
    /// The whole section; empty if there is none.
    pub(crate) section: &'a [u8],
    /// The content of the section.
    pub(crate) json: Option<&'a [u8]>,
}

impl<'a> Parts<'a> {
    pub(crate) fn new(component: &'a [u8]) -> Self {
        let end = component.len();
        let (range, json) =
            find_section(component).map_or((end..end, None), |(range, json)| (range, Some(json)));
        let (before, rest) = component.split_at(range.start);
        let (section, after) = rest.split_at(range.len());
        Self {
            code: [before, after],
            section,
            json,
        }
    }
}

/// Returns the position and content of the first manifest section of the outermost component.
fn find_section(component: &[u8]) -> Option<(Range<usize>, &[u8])> {
    let mut reader = BinaryReader::new(component, 0);
    reader.read_bytes(PREAMBLE_BYTES).ok()?;
    loop {
        let start = reader.current_position();
        let id = reader.read_u8().ok()?;
        let mut content = reader.read_reader().ok()?;
        if id == CUSTOM_SECTION_ID && content.read_string().is_ok_and(|name| name == SECTION_NAME) {
            let json = content.read_bytes(content.bytes_remaining()).ok()?;
            return Some((start..reader.current_position(), json));
        }
    }
}

/// Returns the component without its manifest section.
#[must_use]
pub fn without_manifest(component: &[u8]) -> Vec<u8> {
    Parts::new(component).code.concat()
}

/// Returns the component with this manifest, which replaces an existing one.
#[must_use]
pub fn with_manifest(component: &[u8], manifest: &PluginManifest) -> Vec<u8> {
    let mut component = without_manifest(component);
    let section = wasm_encoder::CustomSection {
        name: SECTION_NAME.into(),
        data: manifest.to_json().into_bytes().into(),
    };
    wasm_encoder::Section::append_to(&section, &mut component);
    component
}

#[cfg(test)]
mod tests;
