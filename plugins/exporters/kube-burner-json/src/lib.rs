//! Exporter `kube_burner_json`: writes the documents that kube-burner's dashboards and scripts read.
//!
//! Input: the report of a `kube_burner` benchmark run. Output: kube-burner's documents, either in a directory as its
//! local indexer writes them, or in an OpenSearch or Elasticsearch index. See [`documents`].
//!
//! The exporter also converts kube-burner's alert and metrics profiles for `--queries`; see [`queries`].

mod alerts;
mod documents;
mod queries;

use std::time::Duration;

use kperf_formats::gzip_base64;
use kperf_sdk::exporter::prelude::*;
use serde_json::Value;

/// Writes kube-burner's documents to a directory (`kube-burner-json=collected-metrics/`), with one file per document
/// type and job, or to an OpenSearch or Elasticsearch index (`kube-burner-json=https://HOST:9200/INDEX`).
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(extend("x-query-files" = {"anyItemKey": ["expr", "query", "metricName"]}))]
struct Config {}

struct KubeBurnerJson {
    sink: String,
    is_url: bool,
}

impl Exporter for KubeBurnerJson {
    type Config = Config;

    fn begin(context: BeginContext, _: Config) -> Result<Self, Failure> {
        // For `--queries`, the host calls this method only to convert a profile, and exports no report.
        let is_conversion = context.convert_queries(queries::from_profile)?;
        if !is_conversion && !matches!(&*context.sink_kind, "directory" | "http") {
            let message = "the kube_burner_json exporter cannot write to a file or standard output: expected a directory or an index URL (Elasticsearch or OpenSearch)";
            return Err(Failure::new("wrong-kind", message).hint(
                "next",
                "use `--output kube-burner-json=DIRECTORY/` or `--output kube-burner-json=https://HOST:9200/INDEX`",
            ));
        }
        Ok(Self {
            is_url: context.sink_kind == "http",
            sink: context.sink,
        })
    }

    fn finish(self, report: Report) -> Result<(), Failure> {
        let mut files = documents::from_report(&report);
        if files.is_empty()
            && let Some(summary) = documents::failed_start(&report)
        {
            // The summary of a failed start overwrites that of an earlier run in a directory. An index has nothing to overwrite.
            if self.is_url {
                return Ok(());
            }
            files.insert("jobSummary".to_owned(), vec![summary]);
        }
        if files.is_empty() {
            kperf_sdk::warn!(
                "kube_burner_json wrote nothing: it exports only kube_burner runs and audits, and omits jobs with `skipIndexing: true`"
            );
            return Ok(());
        }
        if self.is_url {
            return self.index(&report.run_id, files.values().flatten());
        }
        for (name, documents) in &files {
            let mut output = Output::open_in(&self.sink, &format!("{}.json", file_name(name)))?;
            output.write_all(&serde_json::to_vec_pretty(documents)?)?;
            output.finish()?;
        }
        for profile in report
            .documents
            .iter()
            .filter(|document| document.name == "pprof")
        {
            let name = profile.labels.get("file").map_or("", String::as_str);
            let mut output = Output::open_in(&self.sink, &format!("{}.pprof", file_name(name)))?;
            gzip_base64::unpack(&profile.text, &mut output)?;
            output.finish()?;
        }
        Ok(())
    }
}

/// Maximum number of documents in a bulk request. The response has a status per document, and the host keeps only 64
/// KiB of it.
const MAX_BATCH_DOCUMENTS: usize = 1_000;
/// Maximum size of a bulk request, the same as kube-burner's. Hosted indexes reject requests of 10 MB.
const MAX_BATCH_BYTES: usize = 5_000_000;
/// Delay before each attempt. Only documents that the index rejected with HTTP 429 are retried.
const BACKOFF_MS: [u64; 6] = [0, 250, 500, 1_000, 2_000, 4_000];

impl KubeBurnerJson {
    /// Indexes all documents. Document IDs are derived from the run ID, so a retry creates no duplicates.
    fn index<'d>(
        &self,
        run_id: &str,
        documents: impl Iterator<Item = &'d Value>,
    ) -> Result<(), Failure> {
        let with_action = |(index, document): (usize, &Value)| {
            let action = serde_json::json!({"index": {"_id": format!("{run_id}-{index}")}});
            format!("{action}\n{document}\n")
        };
        let mut pending: Vec<String> = documents.enumerate().map(with_action).collect();
        let mut rejected = Vec::new();
        for delay_ms in BACKOFF_MS {
            std::thread::sleep(Duration::from_millis(delay_ms));
            let mut to_retry = Vec::new();
            let mut remaining = &pending[..];
            while !remaining.is_empty() {
                let (batch, tail) = remaining.split_at(batch_len(remaining));
                for (document, status) in batch.iter().zip(self.send_batch(batch)?) {
                    match status {
                        200..300 => {}
                        429 => to_retry.push(document.clone()),
                        _ => rejected.push(document.clone()),
                    }
                }
                remaining = tail;
            }
            pending = to_retry;
            if pending.is_empty() {
                break;
            }
        }
        if let Some(first) = rejected.first() {
            // The batches request only the statuses, so send one document again to get the index's reason.
            let receipt = self.post("/_bulk", first.clone())?;
            let count = rejected.len();
            let message =
                format!("cannot index {count} of the documents: the first was rejected with");
            return Err(response_failure(&message, &receipt));
        }
        if pending.is_empty() {
            return Ok(());
        }
        let (count, attempts) = (pending.len(), BACKOFF_MS.len());
        let message = format!(
            "cannot index {count} of the documents: still rejected with HTTP 429 after {attempts} attempts"
        );
        Err(Failure::new("refused", message).hint("status", "429"))
    }

    /// Sends one bulk request and returns the status of each document.
    fn send_batch(&self, documents: &[String]) -> Result<Vec<u64>, Failure> {
        let path = "/_bulk?filter_path=errors,items.*.status";
        let receipt = self.post(path, documents.concat())?;
        let is_success = (200..300).contains(&receipt.status);
        if is_success && !String::from_utf8_lossy(&receipt.body).contains("\"errors\":true") {
            return Ok(vec![200; documents.len()]);
        }
        let response = serde_json::from_slice::<Value>(&receipt.body).unwrap_or_default();
        let statuses: Vec<u64> = response["items"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|item| item["index"]["status"].as_u64())
            .collect();
        if is_success && statuses.len() == documents.len() {
            return Ok(statuses);
        }
        Err(response_failure(
            "cannot index the documents: the _bulk request failed with",
            &receipt,
        ))
    }

    fn post(&self, path: &str, body: String) -> Result<sink::Receipt, Failure> {
        let delivery = Delivery::new("POST", path)
            .header("content-type", "application/x-ndjson")
            .body(body)
            .retried();
        sink::send(&self.sink, &delivery)
    }
}

/// Returns how many of the documents fit into one bulk request, and at least one.
fn batch_len(documents: &[String]) -> usize {
    let mut bytes = 0;
    let fitting = documents
        .iter()
        .take(MAX_BATCH_DOCUMENTS)
        .take_while(|document| {
            bytes += document.len();
            bytes <= MAX_BATCH_BYTES
        });
    fitting.count().max(1)
}

fn response_failure(context: &str, receipt: &sink::Receipt) -> Failure {
    let body = String::from_utf8_lossy(&receipt.body);
    let body: String = body.chars().filter(|c| !c.is_control()).take(500).collect();
    let message = format!("{context} HTTP {}: {body}", receipt.status);
    Failure::new("refused", message).hint("status", receipt.status.to_string())
}

/// Replaces characters that are unsafe in a file name, because job names may contain any character.
fn file_name(name: &str) -> String {
    let is_safe = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
    name.chars()
        .map(|c| if is_safe(c) { c } else { '_' })
        .collect()
}

kperf_sdk::export_exporter!(KubeBurnerJson, name = "kube_burner_json");

#[cfg(test)]
mod tests;
