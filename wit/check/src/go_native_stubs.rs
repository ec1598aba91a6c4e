//! Go's bindings declare each host function without a body, so a native program that refers to one does not link. Stubs in
//! assembly supply the bodies, which lets `go test` run a plugin's code outside the component.

/// The target of every stub. It is appended to the package's bindings.
const PANIC: &str = "
func hostUnavailable() {
	panic(\"host functions are only available inside kperf-host; keep them out of the code under test\")
}
";

/// Returns the files that replace `name`, a file of the bindings, as paths and contents.
pub(crate) fn with_stubs(name: &str, text: &str) -> Vec<(String, String)> {
    let mut stubs = String::new();
    for declaration in text.split("\n//go:wasmimport ").skip(1) {
        let function = declaration
            .split_once("\nfunc ")
            .and_then(|(_, rest)| rest.split_once('('));
        if let Some((function, _)) = function {
            stubs += &format!("TEXT ·{function}(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)\n");
        }
    }
    let Some((package, _)) = name.split_once('/').filter(|_| !stubs.is_empty()) else {
        return vec![(name.to_owned(), text.to_owned())];
    };
    let header = "// Generated. DO NOT EDIT! Lets `go test` link this package.\n\n//go:build !wasm\n\n#include \"textflag.h\"\n\n";
    vec![
        (name.to_owned(), format!("{text}{PANIC}")),
        (
            format!("{package}/native_stubs.s"),
            format!("{header}{stubs}"),
        ),
    ]
}
