//! Bindings of generators in C and Go have the exports of all four worlds, and a switch for each optional one. Authors then change
//! the world in their Makefile, and need no generator of bindings.

/// Optional interfaces of `kperf:workload`.
const OPTIONAL: [&str; 2] = ["feedback", "arrivals"];

/// The top-level pieces of a source file, each with the optional interface that it exports. A piece ends with a function.
fn pieces(source: &str) -> impl Iterator<Item = (&str, Option<&'static str>)> {
    source.split_inclusive("\n}\n").map(|piece| {
        let is_exported = |name: &&str| piece.contains(&format!("kperf:workload/{name}@"));
        (piece, OPTIONAL.into_iter().find(is_exported))
    })
}

/// Puts each optional export behind a macro, such as `WITH_FEEDBACK`.
pub(crate) fn in_c(source: &str) -> String {
    let pieces = pieces(source).map(|(piece, interface)| match interface {
        Some(name) => format!("\n#ifdef WITH_{}{piece}#endif\n", name.to_uppercase()),
        None => piece.to_owned(),
    });
    pieces.collect()
}

/// Moves each optional export of `wit_exports.go` into a file with a build tag, such as `feedback`. Returns files by name.
pub(crate) fn in_go(source: &str) -> Option<Vec<(String, String)>> {
    let (head, rest) = source.split_once("import (\n")?;
    let (imports, code) = rest.split_once(")\n")?;
    let file = |interface: Option<&str>| {
        let own = pieces(code).filter(|(_, exported)| *exported == interface);
        let code: String = own.map(|(piece, _)| piece).collect();
        // Go refuses an import that is not used.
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
