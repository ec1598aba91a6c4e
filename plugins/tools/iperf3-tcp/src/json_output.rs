//! Parses the output of `-J` and `--json-stream`.

use net_tool::{Metric, ToolError, json_extraction};
use serde::Deserialize;

use crate::classify_error;
use crate::summary_metrics::{self, End, Start, metrics};

/// The object that `-J` prints. Up to 3.13, `start` repeats some keys for each stream, so only the required keys can be
/// deserialised.
#[derive(Debug, Deserialize)]
struct Document {
    start: Option<Start>,
    #[serde(default, deserialize_with = "summary_metrics::both_directions")]
    end: Option<End>,
    error: Option<String>,
}

/// A line of `--json-stream`.
#[derive(Debug, Deserialize)]
struct Event<'a> {
    event: String,
    #[serde(borrow)]
    data: &'a serde_json::value::RawValue,
}

/// Parses the metrics in a text; `None` if it contains no JSON.
pub(crate) fn parse(text: &str) -> Result<Option<Vec<Metric>>, ToolError> {
    let scanned = json_extraction::scan(text);
    let objects = match scanned.objects.as_slice() {
        // Some builds of 3.16 and 3.17 print their result twice.
        [first, second] if first == second => std::slice::from_ref(first),
        objects => objects,
    };
    // An error reported by iperf3 takes precedence, even if the rest of the text is corrupt.
    let mut documents = Vec::new();
    let mut events = Vec::new();
    for object in objects {
        if let Ok(event) = serde_json::from_str::<Event>(object) {
            events.push(event);
            continue;
        }
        let document: Document = serde_json::from_str(object)
            .map_err(|error| ToolError::malformed(format!("invalid iperf3 JSON: {error}")))?;
        if let Some(message) = &document.error {
            return Err(classify_error(message));
        }
        documents.push(document);
    }
    scanned.check_complete()?;
    if !events.is_empty() {
        // --json-stream-full prints all events, and then repeats them as one object.
        return parse_events(&events).map(Some);
    }
    match documents.as_slice() {
        [] => Ok(None),
        [document] => {
            let (Some(start), Some(end)) = (&document.start, &document.end) else {
                let message = "not an iperf3 result: `start` or `end` is missing";
                return Err(ToolError::malformed(message));
            };
            metrics(start, end).map(Some)
        }
        _ => Err(ToolError::malformed(
            "the output contains more than one iperf3 run; expected one",
        )),
    }
}

fn parse_events(events: &[Event<'_>]) -> Result<Vec<Metric>, ToolError> {
    let events_of_kind =
        |kind: &'static str| events.iter().filter(move |event| event.event == kind);
    if let Some(error) = events_of_kind("error").next() {
        let message: String = serde_json::from_str(error.data.get())
            .map_err(|error| ToolError::malformed(format!("invalid `error` event: {error}")))?;
        return Err(classify_error(&message));
    }
    let single_event = |kind: &'static str| {
        let mut matching = events_of_kind(kind);
        match (matching.next(), matching.next()) {
            (Some(event), None) => Ok(event.data.get()),
            (None, _) => Err(ToolError::truncated(format!(
                "the `{kind}` event is missing"
            ))),
            (Some(_), Some(_)) => {
                let message = format!("the output contains more than one `{kind}` event");
                Err(ToolError::malformed(message))
            }
        }
    };
    let invalid_event =
        |error: serde_json::Error| ToolError::malformed(format!("invalid event: {error}"));
    let start: Start = serde_json::from_str(single_event("start")?).map_err(invalid_event)?;
    let end: End = serde_json::from_str(single_event("end")?).map_err(invalid_event)?;
    metrics(&start, &end)
}
