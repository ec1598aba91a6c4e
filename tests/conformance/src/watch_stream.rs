//! Reads and checks the events of a watch.

use std::io::{BufRead as _, BufReader, Read};

use anyhow::{Context as _, bail};
use serde_json::Value;

/// An open watch. Dropping it closes the connection.
pub(crate) struct WatchStream {
    request: String,
    lines: BufReader<Box<dyn Read + Send>>,
    received: Vec<String>,
}

impl WatchStream {
    pub(crate) fn new(request: String, body: Box<dyn Read + Send>) -> Self {
        Self {
            request,
            lines: BufReader::new(body),
            received: Vec::new(),
        }
    }

    fn mismatch(&self, expected: &str, actual: &str) -> anyhow::Error {
        anyhow::anyhow!(
            "{}\n  expected {expected}\n  got {actual}\n  after {:?}",
            self.request,
            self.received
        )
    }

    /// The next event; `None` if the watch ended cleanly.
    pub(crate) fn next(&mut self) -> anyhow::Result<Option<Value>> {
        let mut line = String::new();
        self.lines
            .read_line(&mut line)
            .with_context(|| self.mismatch("an event or the end of the watch", "a read error"))?;
        if line.is_empty() {
            return Ok(None);
        }
        let event: Value =
            serde_json::from_str(&line).with_context(|| self.mismatch("an event", line.trim()))?;
        self.received.push(format!(
            "{} {}",
            event["type"].as_str().unwrap_or_default(),
            event["object"]["metadata"]["name"].as_str().unwrap_or("-")
        ));
        Ok(Some(event))
    }

    /// Checks the next event's type and, unless `name` is empty, its object's name. Returns the object.
    pub(crate) fn expect(&mut self, kind: &str, name: &str) -> anyhow::Result<Value> {
        let Some(event) = self.next()? else {
            return Err(self.mismatch(&format!("{kind} {name}"), "the end of the watch"));
        };
        let object = &event["object"];
        let matches =
            event["type"] == kind && (name.is_empty() || object["metadata"]["name"] == name);
        if !matches {
            return Err(self.mismatch(&format!("{kind} {name}"), &event.to_string()));
        }
        Ok(object.clone())
    }

    /// Like [`Self::expect`], but skips bookmarks and always checks the name.
    pub(crate) fn expect_change(&mut self, kind: &str, name: &str) -> anyhow::Result<Value> {
        loop {
            match self.next()? {
                Some(event) if event["type"] == "BOOKMARK" => {}
                Some(event)
                    if event["type"] == kind && event["object"]["metadata"]["name"] == name =>
                {
                    return Ok(event["object"].clone());
                }
                Some(event) => {
                    return Err(self.mismatch(&format!("{kind} {name}"), &event.to_string()));
                }
                None => {
                    return Err(self.mismatch(&format!("{kind} {name}"), "the end of the watch"));
                }
            }
        }
    }

    /// Reads to the end of the watch. Fails on any event other than a bookmark.
    pub(crate) fn expect_end(&mut self) -> anyhow::Result<()> {
        while let Some(event) = self.next()? {
            if event["type"] != "BOOKMARK" {
                bail!(self.mismatch("the end of the watch", &event.to_string()));
            }
        }
        Ok(())
    }
}
