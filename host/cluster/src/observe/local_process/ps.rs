//! Reads the usage of processes with `ps`, on systems without `/proc`. It reports neither peaks nor exited children.

use std::{io, process::Command};

use super::{ProcessUsage, select_program};

/// Returns `None` if the process has exited.
pub(super) fn read_process(id: u32) -> io::Result<Option<ProcessUsage>> {
    Ok(list(&["-p", &id.to_string()])?.pop())
}

pub(super) fn read_program(root: u32, known: &[u32]) -> io::Result<Vec<ProcessUsage>> {
    Ok(select_program(list(&["-A"])?, root, known))
}

fn list(selection: &[&str]) -> io::Result<Vec<ProcessUsage>> {
    let output = Command::new("ps")
        .args(selection)
        .args([
            "-o", "pid=", "-o", "ppid=", "-o", "pgid=", "-o", "time=", "-o", "rss=",
        ])
        .env("LC_ALL", "C")
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    Ok(text.lines().filter_map(parse_line).collect())
}

/// The time is `[HOURS:]MINUTES:SECONDS`, and the memory is in KiB.
fn parse_line(line: &str) -> Option<ProcessUsage> {
    let mut fields = line.split_whitespace();
    let add_part = |sum: f64, part: &str| Some(sum * 60.0 + part.parse::<f64>().ok()?);
    Some(ProcessUsage {
        id: fields.next()?.parse().ok()?,
        parent: fields.next()?.parse().ok()?,
        group: fields.next()?.parse().ok()?,
        cpu_seconds: fields.next()?.split(':').try_fold(0.0, add_part)?,
        resident_bytes: fields.next()?.parse::<f64>().ok()? * 1024.0,
        ..ProcessUsage::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_output_of_macos() {
        let process = parse_line("  412     1   410 125:03.50  2048").unwrap();
        assert_eq!((process.id, process.parent), (412, 1));
        assert_eq!(
            (process.cpu_seconds, process.resident_bytes),
            (7503.5, 2_097_152.0)
        );
    }

    #[test]
    fn finds_this_process_and_its_child() {
        let id = std::process::id();
        assert!(read_process(id).unwrap().unwrap().resident_bytes > 0.0);
        let tree = read_program(id, &[]).unwrap();
        assert!(tree.iter().any(|process| process.parent == id), "{tree:?}");
    }
}
