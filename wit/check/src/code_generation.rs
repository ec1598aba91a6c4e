//! Generates the checked-in files that derive from an interface, so that neither builds nor plugin authors need a code generator:
//! the SDK's Rust bindings and world types, the Go and C bindings, the TypeScript declarations, the report schema, and the
//! gRPC messages of network benchmarks.

use std::path::Path;

use wit_bindgen_core::{Files, WorldGenerator};
use wit_bindgen_rust::Opts;
use wit_component::StringEncoding;
use wit_parser::{PackageId, Resolve};

use crate::{go_native_stubs, optional_exports, rustdoc, typescript};

/// A world with every interface, so that all plugins share one set of types. The export macro selects a plugin's actual world.
const COMBINED_WORLD: &str = "
    package kperf:sdk;

    world everything {
        import kperf:core/logging@0.1.0;
        import kperf:workload/data@0.1.1;
        import kperf:workload/counters@0.1.1;
        import kperf:workload/discovery@0.1.1;
        import kperf:report/sink@0.1.0;
        import kperf:report/samples@0.1.0;
        import kperf:benchmark/cluster@0.1.9;
        import kperf:benchmark/tracking@0.1.9;
        import kperf:benchmark/load@0.1.9;
        import kperf:benchmark/nodes@0.1.9;
        import kperf:benchmark/servers@0.1.9;
        import kperf:benchmark/prometheus@0.1.9;
        import kperf:benchmark/run@0.1.9;
        export kperf:core/identity@0.1.0;
        export kperf:workload/generator@0.1.1;
        export kperf:workload/feedback@0.1.1;
        export kperf:workload/arrivals@0.1.1;
        export kperf:workload/workflows@0.1.1;
        export kperf:report/exporter@0.1.0;
        export kperf:benchmark/benchmark@0.1.9;
        export kperf:tool/tool@0.1.0;
    }
";

/// Marks the start of the C bindings' reference to the component type object file.
const OBJECT_FILE_MARKER: &str = "\n// Ensure that the *_component_type.o object is linked in";

/// Worlds of `kperf:plugin` that a plugin can be built for.
const WORLDS: [&str; 8] = [
    "generator",
    "reactive-generator",
    "replay-generator",
    "reactive-replay-generator",
    "workflow-generator",
    "exporter",
    "benchmark",
    "tool",
];

/// Examples that `plugin new` copies together with their bindings. Each directory is named `<language>-<world>`. The Go
/// packages that all worlds have in common are symlinks to `examples/languages/shared/go`.
const EXAMPLES: [&str; 4] = ["c-generator", "go-benchmark", "go-exporter", "go-generator"];

/// Returns the path, relative to the repository `root`, and the expected contents of every generated file.
///
/// # Errors
/// Fails if an interface cannot be read or lacks a required item.
pub fn files(root: &Path) -> anyhow::Result<Vec<(String, Vec<u8>)>> {
    let mut resolve = Resolve::default();
    let (package, _) = resolve.push_dir(root.join("wit"))?;
    let mut files = Vec::new();
    for name in WORLDS {
        let path = format!("sdk/src/bindings/{name}.world");
        files.push((path, encode_world(resolve.clone(), package, name)?));
    }
    for example in EXAMPLES {
        let directory = format!("examples/languages/{example}");
        for (name, contents) in bindings(resolve.clone(), package, example)? {
            files.push((format!("{directory}/{name}"), contents.into_bytes()));
        }
    }
    files.push((
        "examples/languages/shared/javascript/wit.d.ts".to_owned(),
        typescript::declarations(&resolve)?.into_bytes(),
    ));
    files.push((
        "sdk/src/bindings/generated.rs".to_owned(),
        rust_bindings(resolve)?,
    ));
    files.push((
        "sdk/report/report-v1.schema.json".to_owned(),
        report_schema()?,
    ));
    let network = "host/network/src/proto/kperf.network.v1.rs";
    files.push((
        network.to_owned(),
        grpc_bindings(&root.join("host/network/proto"))?,
    ));
    Ok(files)
}

/// Encodes a world's type as the custom section that turns a linked module into a component. Every generator may use the
/// optional imports; the component contains only those that it calls.
fn encode_world(mut resolve: Resolve, package: PackageId, name: &str) -> anyhow::Result<Vec<u8>> {
    let package = if name.ends_with("generator") {
        let extended = format!(
            "package kperf:sdk;
             world {name} {{
                 include kperf:plugin/{name}@0.1.0;
                 include kperf:plugin/generator-extensions@0.1.0;
             }}"
        );
        resolve.push_str("extended.wit", &extended)?
    } else {
        package
    };
    let world = resolve.select_world(&[package], Some(name))?;
    wit_component::metadata::encode(&resolve, world, StringEncoding::UTF8, None, false)
}

/// Generates an example's bindings as paths and contents.
fn bindings(
    mut resolve: Resolve,
    package: PackageId,
    example: &str,
) -> anyhow::Result<Vec<(String, String)>> {
    let (language, name) = example.split_once('-').ok_or_else(|| {
        anyhow::anyhow!("invalid example name {example}: expected LANGUAGE-WORLD")
    })?;
    let has_optional_exports = name == "generator";
    let full_world = if has_optional_exports {
        "reactive-replay-generator"
    } else {
        name
    };
    let world = resolve.select_world(&[package], Some(full_world))?;
    let mut generator: Box<dyn WorldGenerator> = if language == "go" {
        let options = wit_bindgen_go::Opts {
            // The example's name, which `plugin new` replaces.
            pkg_name: Some("hot_pods".to_owned()),
            ..Default::default()
        };
        options.build()
    } else {
        let options = wit_bindgen_c::Opts {
            // `plugin component` adds the world.
            no_object_file: true,
            rename_world: Some(name.to_owned()),
            ..Default::default()
        };
        options.build()
    };
    let mut output = Files::default();
    generator.generate(&mut resolve, world, &mut output)?;
    let mut files = Vec::new();
    for (name, text) in output.iter() {
        let (name, text) = flatten_go_packages(name, str::from_utf8(text)?);
        // Drop the reference to the object file: `plugin component` adds the world instead.
        let text = text
            .split_once(OBJECT_FILE_MARKER)
            .map_or(text.as_str(), |(before, _)| before);
        match name {
            "generator.c" => files.push((name.to_owned(), optional_exports::guard_c_exports(text))),
            "wit_exports/wit_exports.go" if has_optional_exports => {
                let split = optional_exports::split_go_exports(text);
                files.extend(split.ok_or_else(|| anyhow::anyhow!("{name} has no imports"))?);
            }
            _ if name.ends_with("/empty.s") => {}
            _ if name.ends_with("/wit_bindings.go") => {
                files.extend(go_native_stubs::with_stubs(name, text));
            }
            _ => files.push((name.to_owned(), text.to_owned())),
        }
    }
    Ok(files)
}

/// wit-bindgen groups Go packages under `imports/` and `exports/`. A plugin's project has them at the top of its module.
fn flatten_go_packages<'a>(name: &'a str, text: &str) -> (&'a str, String) {
    let name = name
        .trim_start_matches("imports/")
        .trim_start_matches("exports/");
    let text = text
        .replace("\"hot_pods/imports/", "\"hot_pods/")
        .replace("\"hot_pods/exports/", "\"hot_pods/");
    (name, text)
}

fn rust_bindings(mut resolve: Resolve) -> anyhow::Result<Vec<u8>> {
    rustdoc::add_examples(&mut resolve)?;
    let package = resolve.push_str("everything.wit", COMBINED_WORLD)?;
    let world = resolve.select_world(&[package], Some("everything"))?;
    let options = Opts {
        generate_all: true,
        pub_export_macro: true,
        additional_derive_attributes: vec!["PartialEq".to_owned()],
        additional_derive_ignore: vec!["opened".to_owned()],
        ..Opts::default()
    };
    let mut output = Files::default();
    options.build().generate(&mut resolve, world, &mut output)?;
    let (_, source) = output
        .iter()
        .next()
        .ok_or_else(|| anyhow::anyhow!("wit-bindgen produced no output"))?;
    Ok(rustdoc::adapt_for_rustdoc(&resolve, str::from_utf8(source)?).into_bytes())
}

/// Derives the report's JSON Schema from its Rust types.
fn report_schema() -> anyhow::Result<Vec<u8>> {
    let mut schema = schemars::generate::SchemaSettings::draft2020_12()
        .for_serialize()
        .into_generator()
        .into_root_schema_for::<kperf_report::Report>();
    schema.insert("$id".to_owned(), "urn:kperf-host:report:v1".into());
    schema.insert("title".to_owned(), "kperf-host report, version 1".into());
    // The `json` exporter adds this key.
    schema.ensure_object()["properties"]["experiment"] = serde_json::json!({
        "description": "The table of an experiment. Omitted in other reports.",
        "type": "object",
    });
    let mut text = serde_json::to_vec_pretty(&schema)?;
    text.push(b'\n');
    Ok(text)
}

/// Generates the gRPC messages and services from the `.proto` file in a directory. protox is a Rust implementation of protoc.
fn grpc_bindings(directory: &Path) -> anyhow::Result<Vec<u8>> {
    let descriptors = protox::compile(["kperf.network.v1.proto"], [directory])?;
    let output = tempfile::tempdir()?;
    tonic_prost_build::configure()
        .build_transport(false)
        .out_dir(output.path())
        .compile_fds(descriptors)?;
    Ok(std::fs::read(output.path().join("kperf.network.v1.rs"))?)
}
