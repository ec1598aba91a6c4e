//! Files that are made from an interface and kept in the repository, so that neither a build nor an author of plugins
//! needs a generator: what the SDK is compiled with (Rust made from the WIT, and the type of each world), what plugins in Go and
//! C are compiled with, the schema of the report, and the messages between the machines of network benchmarks.

use std::path::Path;

use wit_bindgen_core::{Files, WorldGenerator};
use wit_bindgen_rust::Opts;
use wit_component::StringEncoding;
use wit_parser::{PackageId, Resolve};

use crate::{manual, optional};

/// One set of types serves all worlds. A plugin becomes a component of one world through the export macro that it uses.
const EVERYTHING: &str = "
    package kperf:sdk;

    world everything {
        import kperf:core/logging@0.1.0;
        import kperf:workload/data@0.1.0;
        import kperf:report/sink@0.1.0;
        import kperf:report/samples@0.1.0;
        import kperf:benchmark/cluster@0.1.3;
        import kperf:benchmark/tracking@0.1.3;
        import kperf:benchmark/load@0.1.3;
        import kperf:benchmark/nodes@0.1.3;
        import kperf:benchmark/servers@0.1.3;
        import kperf:benchmark/prometheus@0.1.3;
        import kperf:benchmark/run@0.1.3;
        export kperf:core/identity@0.1.0;
        export kperf:workload/generator@0.1.0;
        export kperf:workload/feedback@0.1.0;
        export kperf:workload/arrivals@0.1.0;
        export kperf:report/exporter@0.1.0;
        export kperf:benchmark/benchmark@0.1.3;
        export kperf:tool/tool@0.1.0;
    }
";

/// Begins the part of C's bindings that is about an object file.
const LINKED: &str = "\n// Ensure that the *_component_type.o object is linked in";

/// Worlds of `kperf:plugin` that a plugin can be built for.
const WORLDS: [&str; 7] = [
    "generator",
    "reactive-generator",
    "replay-generator",
    "reactive-replay-generator",
    "exporter",
    "benchmark",
    "tool",
];

/// Examples that `plugin new` copies with all that they are compiled with. Each folder is named by language and world.
const EXAMPLES: [&str; 3] = ["c-generator", "go-benchmark", "go-generator"];

/// All of them: the path from `root`, the folder of the repository, and what the file should hold.
///
/// # Errors
/// An interface cannot be read, or lacks something that is made from it.
pub fn files(root: &Path) -> anyhow::Result<Vec<(String, Vec<u8>)>> {
    let mut resolve = Resolve::default();
    let (package, _) = resolve.push_dir(root.join("wit"))?;
    let mut files = Vec::new();
    for name in WORLDS {
        let path = format!("sdk/src/bindings/{name}.world");
        files.push((path, world(&resolve, package, name)?));
    }
    for example in EXAMPLES {
        let folder = format!("examples/languages/{example}");
        for (name, contents) in bindings(resolve.clone(), package, example)? {
            files.push((format!("{folder}/{name}"), contents.into_bytes()));
        }
    }
    files.push(("sdk/src/bindings/generated.rs".to_owned(), rust(resolve)?));
    files.push((
        "sdk/report/report-v1.schema.json".to_owned(),
        report_schema()?,
    ));
    let network = "host/network/src/proto/kperf.network.v1.rs";
    files.push((
        network.to_owned(),
        messages(&root.join("host/network/proto"))?,
    ));
    Ok(files)
}

/// The type of a world, as the custom section that makes a linked module a component of it.
fn world(resolve: &Resolve, package: PackageId, name: &str) -> anyhow::Result<Vec<u8>> {
    let world = resolve.select_world(&[package], Some(name))?;
    wit_component::metadata::encode(resolve, world, StringEncoding::UTF8, None)
}

/// What plugins of a language and a world are compiled with, by path.
fn bindings(
    mut resolve: Resolve,
    package: PackageId,
    example: &str,
) -> anyhow::Result<Vec<(String, String)>> {
    let (language, name) = example
        .split_once('-')
        .ok_or_else(|| anyhow::anyhow!("{example} names no world"))?;
    let has_options = name == "generator";
    let largest = if has_options {
        "reactive-replay-generator"
    } else {
        name
    };
    let world = resolve.select_world(&[package], Some(largest))?;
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
    let mut written = Files::default();
    generator.generate(&mut resolve, world, &mut written)?;
    let mut files = Vec::new();
    for (name, text) in written.iter() {
        let text = str::from_utf8(text)?;
        // C names an object with the world, which `plugin component` makes unnecessary.
        let text = text.split_once(LINKED).map_or(text, |(before, _)| before);
        match name {
            "generator.c" => files.push((name.to_owned(), optional::in_c(text))),
            "wit_exports/wit_exports.go" if has_options => {
                let split = optional::in_go(text);
                files.extend(split.ok_or_else(|| anyhow::anyhow!("{name} has no imports"))?);
            }
            _ => files.push((name.to_owned(), text.to_owned())),
        }
    }
    Ok(files)
}

fn rust(mut resolve: Resolve) -> anyhow::Result<Vec<u8>> {
    manual::add_examples(&mut resolve)?;
    let package = resolve.push_str("everything.wit", EVERYTHING)?;
    let world = resolve.select_world(&[package], Some("everything"))?;
    let options = Opts {
        generate_all: true,
        pub_export_macro: true,
        additional_derive_attributes: vec!["PartialEq".to_owned()],
        additional_derive_ignore: vec!["opened".to_owned()],
        ..Opts::default()
    };
    let mut written = Files::default();
    options
        .build()
        .generate(&mut resolve, world, &mut written)?;
    let (_, source) = written
        .iter()
        .next()
        .ok_or_else(|| anyhow::anyhow!("the generator wrote nothing"))?;
    Ok(manual::for_readers(&resolve, str::from_utf8(source)?).into_bytes())
}

/// The JSON Schema of the report, as its types say it.
fn report_schema() -> anyhow::Result<Vec<u8>> {
    let mut schema = schemars::generate::SchemaSettings::draft2020_12()
        .for_serialize()
        .into_generator()
        .into_root_schema_for::<kperf_report::Report>();
    schema.insert("$id".to_owned(), "urn:kperf-host:report:v1".into());
    schema.insert("title".to_owned(), "kperf-host report, version 1".into());
    let mut text = serde_json::to_vec_pretty(&schema)?;
    text.push(b'\n');
    Ok(text)
}

/// Messages and services of gRPC, from the `.proto` file in a folder. protox is protoc in Rust.
fn messages(folder: &Path) -> anyhow::Result<Vec<u8>> {
    let descriptors = protox::compile(["kperf.network.v1.proto"], [folder])?;
    let written = tempfile::tempdir()?;
    tonic_prost_build::configure()
        .build_transport(false)
        .out_dir(written.path())
        .compile_fds(descriptors)?;
    Ok(std::fs::read(written.path().join("kperf.network.v1.rs"))?)
}
