//! The C and Go generator bindings contain the exports of all four generator worlds, with a build switch for each optional
//! export. Plugin authors can then change the world in their Makefile without running wit-bindgen.

/// Optional interfaces of `kperf:workload`.
const OPTIONAL: [&str; 2] = ["feedback", "arrivals"];

/// Splits a source file after each top-level function, and pairs each chunk with the optional interface that it exports.
fn chunks(source: &str) -> impl Iterator<Item = (&str, Option<&'static str>)> {
    source.split_inclusive("\n}\n").map(|chunk| {
        let is_exported = |name: &&str| chunk.contains(&format!("kperf:workload/{name}@"));
        (chunk, OPTIONAL.into_iter().find(is_exported))
    })
}

/// Puts each optional export behind a macro, such as `WITH_FEEDBACK`.
pub(crate) fn guard_c_exports(source: &str) -> String {
    let chunks = chunks(source).map(|(chunk, interface)| match interface {
        Some(name) => format!("\n#ifdef WITH_{}{chunk}#endif\n", name.to_uppercase()),
        None => chunk.to_owned(),
    });
    chunks.collect()
}

/// Moves each optional export of `wit_exports.go` into a file with a build tag, such as `feedback`. Returns files by name.
pub(crate) fn split_go_exports(source: &str) -> Option<Vec<(String, String)>> {
    let (head, rest) = source.split_once("import (\n")?;
    let (imports, code) = rest.split_once(")\n")?;
    let file = |interface: Option<&str>| {
        let selected = chunks(code).filter(|(_, exported)| *exported == interface);
        let code: String = selected.map(|(chunk, _)| chunk).collect();
        // Go rejects unused imports.
        let is_used = |line: &&str| {
            let first = line.split_whitespace().next().unwrap_or_default();
            let package = first.trim_matches('"').rsplit('/').next();
            code.contains(&format!("{}.", package.unwrap_or_default()))
        };
        let imports: String = imports.split_inclusive('\n').filter(is_used).collect();
        let tag = interface.map_or(String::new(), |name| format!("//go:build {name}\n\n"));
        let name = format!("wit_exports/{}.go", interface.unwrap_or("wit_exports"));
        (name, format!("{tag}{head}import (\n{imports})\n{code}"))
    };
    let interfaces = [None].into_iter().chain(OPTIONAL.map(Some));
    Some(interfaces.map(file).collect())
}
