//! Reads from each output what its reader sees: the result, the thresholds and the text.

/// What an output shows. All texts are results of [`normalise`].
pub(super) struct Reading {
    pub(super) result: String,
    /// The status of each threshold, followed by its name and further text. `None` without a list of thresholds.
    pub(super) thresholds: Option<Vec<String>>,
    pub(super) text: String,
    /// The number of warnings that the output reports as omitted.
    pub(super) omitted_warnings: usize,
}

/// Reads an output, or is the reason why the relation does not apply to the exporter.
type Reader = Result<fn(&str) -> Reading, &'static str>;

const OTHER_TOOL: Reader = Err("has the format of another tool");

pub(super) const EXPORTERS: &[(&str, Reader)] = &[
    ("csv", Err("is a table of measurements")),
    ("html", Ok(html)),
    ("json", Err("is what the other outputs are compared with")),
    ("junit", Ok(junit)),
    ("kperf_json", OTHER_TOOL),
    ("kube_burner_json", OTHER_TOOL),
    ("markdown", Ok(markdown)),
    ("perf_data", OTHER_TOOL),
    ("perfscale_audit", OTHER_TOOL),
    ("pushgateway", Err("has only metrics")),
];

/// Keeps only letters and digits, because each output wraps, escapes and capitalises text in its own way.
pub(super) fn normalise(text: &str) -> String {
    let characters = text.chars().filter(|c| c.is_alphanumeric());
    characters.flat_map(char::to_lowercase).collect()
}

/// Returns the text between `start` and the next `end`, or else the end of the text.
fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    text.split_once(start)?.1.split(end).next()
}

fn first_word(text: Option<&str>) -> String {
    let mut words = text
        .unwrap_or_default()
        .split([' ', ':', '\n'])
        .map(normalise);
    words.find(|word| !word.is_empty()).unwrap_or_default()
}

/// Returns the number that precedes `phrase` in a section, or else 0.
fn count_before(section: Option<&str>, phrase: &str) -> usize {
    let count = || {
        let (before, _) = section?.split_once(phrase)?;
        let digits = before.rsplit([' ', '(', '>']).next()?;
        normalise(digits).parse().ok()
    };
    count().unwrap_or(0)
}

/// Normalises XML or HTML without its tags and character references.
fn without_markup(markup: &str) -> String {
    let (mut text, mut closer) = (String::new(), None);
    for c in markup.chars() {
        match (closer, c) {
            (None, '<') => closer = Some('>'),
            (None, '&') => closer = Some(';'),
            (None, _) => text.push(c),
            (Some(end), _) if c == end => closer = None,
            (Some(_), _) => {}
        }
    }
    normalise(&text)
}

pub(super) fn summary(text: &str) -> Reading {
    let text = format!("\n{text}");
    let thresholds = between(&text, "\nThresholds\n", "\n\n").map(|section| {
        // The further lines of a row have a deeper indent.
        let joined = section.replace("\n   ", " ");
        joined.lines().map(normalise).collect()
    });
    Reading {
        result: first_word(between(&text, "\nRESULT: ", "\n")),
        thresholds,
        text: normalise(&text),
        omitted_warnings: count_before(between(&text, "\nWarnings\n", "\n\n"), " more with -v)"),
    }
}

fn markdown(text: &str) -> Reading {
    let thresholds = between(text, "### Thresholds\n", "\n### ").map(|section| {
        let rows = section.lines().filter(|line| line.starts_with('|'));
        let is_header = |row: &&str| row.starts_with("| Result |") || row.starts_with("| --- |");
        rows.filter(|row| !is_header(row)).map(normalise).collect()
    });
    let warnings = between(text, "### Warnings\n", "\n### ");
    let note = warnings.and_then(|section| between(section, "_Not shown:", "\n"));
    Reading {
        result: first_word(text.lines().next()),
        thresholds,
        text: normalise(text),
        omitted_warnings: count_before(note, " of "),
    }
}

fn html(text: &str) -> Reading {
    let page = between(text, "<main>", "</main>").unwrap_or_default();
    let thresholds = between(page, "<h2>Thresholds</h2>", "</section>")
        .map(|section| section.split("<li>").skip(1).map(without_markup).collect());
    let warnings = between(page, "<h2>Warnings</h2>", "</section>");
    Reading {
        result: first_word(between(page, "<h2>", "</h2>")),
        thresholds,
        text: without_markup(page),
        omitted_warnings: count_before(warnings, " more in the JSON report"),
    }
}

fn junit(text: &str) -> Reading {
    let cases = Vec::from_iter(text.split("<testcase").skip(1));
    let thresholds = cases.iter().filter_map(|case| {
        let name = between(case.lines().next()?, "[threshold] ", "\"")?;
        let status = match between(case, "<failure", "</failure>") {
            None => "pass",
            Some(failure) if failure.contains(": not evaluated: ") => "notevaluated",
            Some(_) => "fail",
        };
        Some(status.to_owned() + &without_markup(name))
    });
    let overall = cases.first().copied().unwrap_or_default();
    let result =
        first_word(between(overall, "<system-out>", "&").and_then(|line| line.split('<').next()));
    // CI systems look only at the failures.
    let is_consistent = match result.as_str() {
        "pass" | "completed" => !text.contains("<failure"),
        _ => overall.contains("<failure"),
    };
    Reading {
        result: if is_consistent {
            result
        } else {
            format!("{result}, contradicted by the test cases")
        },
        thresholds: Some(thresholds.collect()),
        text: without_markup(text),
        omitted_warnings: 0,
    }
}
