//! Splits Rust source into tokens, precisely enough to read the arguments of calls.

/// Returns the identifiers, string literals (with their quotes) and punctuation, without comments and test modules.
pub(super) fn tokenize(mut source: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    loop {
        source = source.trim_start();
        if source.is_empty() {
            return without_test_modules(tokens);
        }
        let (token, rest) = source.split_at(token_length(source));
        if !token.starts_with("//") {
            tokens.push(token);
        }
        source = rest;
    }
}

fn token_length(source: &str) -> usize {
    let end_of = |end: &str, from: usize| {
        let found = source[from..].find(end);
        found.map_or(source.len(), |index| from + index + end.len())
    };
    let mut chars = source.char_indices();
    let (_, first) = chars.next().unwrap();
    let after_raw_prefix = source.strip_prefix("br").or(source.strip_prefix('r'));
    if let Some(rest) = after_raw_prefix
        && let Some(text) = rest.trim_start_matches('#').strip_prefix('"')
    {
        let hashes = &rest[..rest.len() - text.len() - 1];
        return end_of(&format!("\"{hashes}"), source.len() - text.len());
    }
    match first {
        '/' if source.starts_with("//") => end_of("\n", 0),
        '"' => loop {
            match chars.next().expect("unterminated string") {
                (_, '\\') => _ = chars.next(),
                (index, '"') => return index + 1,
                _ => {}
            }
        },
        '\'' if source.starts_with("'\\") => end_of("'", 3),
        '\'' if source.chars().nth(2) == Some('\'') => end_of("'", 1),
        _ if is_word(source) => source
            .find(|c: char| !c.is_alphanumeric() && c != '_')
            .unwrap_or(source.len()),
        _ => first.len_utf8(),
    }
}

fn without_test_modules(mut tokens: Vec<&str>) -> Vec<&str> {
    let is_test_module = |window: &[&str]| matches!(window, ["(", "test", ")", "]", "mod", _, "{"]);
    while let Some(start) = tokens.windows(7).position(is_test_module) {
        let body = start + 7;
        let length = until(&tokens[body..], &[]).len();
        tokens.drain(body - 1..=body + length);
    }
    tokens
}

pub(super) fn is_word(token: &str) -> bool {
    token.starts_with(|c: char| c.is_alphanumeric() || c == '_')
}

/// Returns the content of a string literal.
pub(super) fn literal(token: &str) -> Option<&str> {
    token.strip_prefix('"')?.strip_suffix('"')
}

/// Returns the tokens before the first terminator outside brackets, or before the end of the enclosing brackets.
pub(super) fn until<'t, 's>(tokens: &'t [&'s str], terminators: &[&str]) -> &'t [&'s str] {
    let mut depth = 0;
    let end = tokens.iter().position(|token| {
        let is_terminator = depth == 0 && terminators.contains(token);
        match *token {
            "(" | "[" | "{" => depth += 1,
            ")" | "]" | "}" => depth -= 1,
            _ => {}
        }
        is_terminator || depth < 0
    });
    &tokens[..end.unwrap_or(tokens.len())]
}

/// Splits the tokens after an opening bracket into the items that the bracket encloses.
pub(super) fn items<'t, 's>(tokens: &'t [&'s str]) -> Vec<&'t [&'s str]> {
    let mut rest = until(tokens, &[";"]);
    let mut items = Vec::new();
    while !rest.is_empty() {
        let item = until(rest, &[","]);
        items.push(item);
        rest = rest.get(item.len() + 1..).unwrap_or_default();
    }
    items
}
