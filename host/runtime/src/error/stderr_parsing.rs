//! Extracts the reason for a failure from a plugin's stderr, in the formats of the Rust, JavaScript, Python and Go
//! runtimes.

/// Returns the part of stderr that best explains why a plugin failed.
pub(super) fn reason(stderr: &str) -> Option<String> {
    let lines: Vec<&str> = stderr
        .lines()
        .filter(|line| !line.trim().is_empty())
        .filter(|line| !line.starts_with("note:"))
        .collect();
    let Some(panic_index) = lines.iter().position(|line| line.contains("panicked at")) else {
        return go_panic(&lines).or_else(|| lines.last().map(|line| (*line).to_owned()));
    };
    // The Python and JavaScript interpreters are wrapped in Rust code, which panics after an exception.
    let (before, panic) = lines.split_at(panic_index);
    let (location, message) = panic.split_first()?;
    let message = message.join(" ");
    let exception = python_exception(before).or_else(|| javascript_exception(location, &message));
    exception.or_else(|| rust_panic(location, &message))
}

/// `header` has the form `thread 'NAME' panicked at FILE:LINE:COLUMN:`. The location comes first, so that it remains if
/// a long message is truncated.
fn rust_panic(header: &str, message: &str) -> Option<String> {
    let (_, location) = header.split_once("panicked at ")?;
    let reason = format!("panicked at {location} {message}");
    Some(reason.trim_end_matches([' ', ':']).to_owned())
}

/// Returns the panic, and the location of the innermost frame in the plugin's own code.
fn go_panic(lines: &[&str]) -> Option<String> {
    let start = lines
        .iter()
        .position(|line| line.starts_with("panic: ") || line.starts_with("fatal error: "))?;
    let (message, traceback) = lines.get(start..)?.split_first()?;
    // A frame's second line is `\tFILE:LINE +OFFSET`.
    let locations: Vec<&str> = traceback
        .iter()
        .skip_while(|line| !line.starts_with("goroutine "))
        .filter_map(|line| line.strip_prefix('\t')?.split(" +0x").next())
        .collect();
    // The host calls the plugin through the bindings, whose path reveals the root of the project.
    let root = locations
        .iter()
        .find_map(|location| Some(location.rsplit_once("/wit_exports/")?.0));
    let own_location = root.and_then(|root| {
        locations
            .iter()
            .find_map(|location| location.strip_prefix(root)?.strip_prefix('/'))
    });
    Some(match own_location.or(locations.first().copied()) {
        Some(location) => format!("{message} at {location}"),
        None => (*message).to_owned(),
    })
}

/// Returns the exception and the innermost frame of its traceback.
fn python_exception(lines: &[&str]) -> Option<String> {
    let frame_index = lines.iter().rposition(|line| line.starts_with("  File "))?;
    let (frame, rest) = lines.get(frame_index..)?.split_first()?;
    let exception: Vec<&str> = rest
        .iter()
        .skip_while(|line| line.starts_with(' '))
        .copied()
        .collect();
    Some(format!("{} ({})", exception.join(" "), frame.trim()))
}

/// componentize-qjs prints an exception with Rust's `Debug`. For a value of the wrong type it prints only the expected
/// type.
fn javascript_exception(location: &str, message: &str) -> Option<String> {
    if location.contains("crates/runtime/src/call.rs") && message.starts_with("expected ") {
        return Some(format!(
            "{message}: a value returned or thrown by JavaScript is missing or has the wrong type; a u64 is a BigInt in JavaScript, and a `failure` object \
             needs `code`, `message` and `hints`"
        ));
    }
    let (_, exception) = message.split_once("Exception { message: Some(")?;
    let (text, stack) = exception.rsplit_once("), stack: Some(")?;
    let stack = stack.trim_end_matches([' ', ')', '}']);
    let unquote = |text: &str| serde_json::from_str(text).unwrap_or_else(|_| text.to_owned());
    Some(format!("{} {}", unquote(text), unquote(stack).trim()))
}

#[cfg(test)]
mod tests;
