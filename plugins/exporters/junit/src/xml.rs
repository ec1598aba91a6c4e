//! Writes JUnit XML in ClusterLoader2's layout.
//!
//! Input: test cases with arbitrary text. Output: a well-formed XML 1.0 document. Reserved characters are escaped, line
//! breaks in attributes survive parsing, and control characters are replaced because XML 1.0 forbids some of them.

use std::fmt::{self, Write};

use crate::report_to_testcases::{Case, Suite};

pub(crate) fn document(suite: &Suite) -> String {
    let mut text = String::new();
    // Writing to a String cannot fail.
    let _ = write_suite(&mut text, suite);
    text
}

fn write_suite(out: &mut String, suite: &Suite) -> fmt::Result {
    writeln!(out, "<?xml version=\"1.0\" encoding=\"UTF-8\"?>")?;
    let name = Escaped(&suite.name);
    writeln!(
        out,
        "  <testsuite name=\"{name}\" tests=\"{}\" failures=\"{}\" errors=\"0\" time=\"{}\">",
        suite.cases.len(),
        suite.failure_count(),
        seconds(suite.duration_ns)
    )?;
    for case in &suite.cases {
        write_case(out, case, &name)?;
    }
    writeln!(out, "  </testsuite>")
}

fn write_case(out: &mut String, case: &Case, class: &Escaped<'_>) -> fmt::Result {
    writeln!(
        out,
        "      <testcase name=\"{}\" classname=\"{class}\" time=\"{}\">",
        Escaped(&case.name),
        seconds(case.duration_ns)
    )?;
    if !case.failures.is_empty() {
        writeln!(
            out,
            "          <failure type=\"Failure\">{}</failure>",
            Escaped(&case.failures.join("\n"))
        )?;
    }
    if let Some(reason) = &case.skipped {
        writeln!(
            out,
            "          <skipped message=\"{}\"></skipped>",
            Escaped(reason)
        )?;
    }
    if !case.output.is_empty() {
        writeln!(
            out,
            "          <system-out>{}</system-out>",
            Escaped(&case.output.join("\n"))
        )?;
    }
    writeln!(out, "      </testcase>")
}

fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}

/// Displays text escaped for use in an attribute or as element content.
struct Escaped<'a>(&'a str);

impl fmt::Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for c in kperf_text::printable(self.0).chars() {
            match c {
                '&' => f.write_str("&amp;")?,
                '<' => f.write_str("&lt;")?,
                '>' => f.write_str("&gt;")?,
                '"' => f.write_str("&#34;")?,
                '\'' => f.write_str("&#39;")?,
                '\t' => f.write_str("&#x9;")?,
                '\n' => f.write_str("&#xA;")?,
                c => f.write_char(c)?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
