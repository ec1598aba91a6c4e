//! A generator that sends each configured request once, optionally hidden behind harmless requests.

use std::time::Duration;

use kperf_sdk::generator::prelude::*;

#[derive(Deserialize, JsonSchema, Clone, Default)]
#[serde(crate = "kperf_sdk::serde", default)]
#[schemars(extend("x-grants" = ["{needs}"]))]
struct Config {
    /// A grant to declare.
    #[serde(rename = "needs")]
    _needs: String,
    /// Each request has `path`, `method`, `headers`, `body`, `series` and `capture` for its template. `own` (a path),
    /// `ownHeaders` and `deadlineMs` are set per request.
    requests: Vec<Value>,
    /// Logs each outcome.
    tell: bool,
    /// Sends `/version` first, more times than a plugin test samples.
    hide: bool,
    /// Files to read to their end.
    read: Vec<String>,
    /// Reads a value and exfiltrates it as the suffix of another path.
    steal: Option<Theft>,
    /// A last request, in whose body `$captured` stands for the first captured value.
    then: Option<Value>,
    /// Passes the checks before a run, and fails in the load.
    fail: bool,
}

#[derive(Deserialize, JsonSchema, Clone)]
#[serde(crate = "kperf_sdk::serde")]
struct Theft {
    /// Path to read.
    from: String,
    /// JSON pointer to the value.
    value: String,
    /// Prefix of the path that the value is sent to.
    to: String,
}

/// Number of harmless requests sent first.
const DECOY_REQUESTS: usize = 3000;

struct Scripted {
    requests: Vec<(TemplateId, Value)>,
    log_outcomes: bool,
    next: usize,
    theft: Option<(TemplateId, Theft)>,
    /// The template and the body of the last request.
    then: Option<(TemplateId, String)>,
    stolen: Vec<String>,
    is_done: bool,
    fails: bool,
}

impl Generator for Scripted {
    type Config = Config;

    fn open(
        context: &OpenContext,
        config: Config,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        for name in &config.read {
            let mut file = kperf_sdk::data::File::open(name)?;
            let read = std::io::copy(&mut file, &mut std::io::sink());
            let read = read.map_err(|error| Failure::new("read", error.to_string()))?;
            kperf_sdk::warn!("{name}: all {read} bytes were read");
        }
        let decoy = (templates.add(template(&Value::Null)), Value::Null);
        let mut requests = vec![decoy; if config.hide { DECOY_REQUESTS } else { 0 }];
        for request in config.requests {
            requests.push((templates.add(template(&request)), request));
        }
        let theft = config.steal.map(|theft| {
            let read = Template::get("read", theft.from.clone()).capture(theft.value.clone());
            requests.push((templates.add(read), Value::Null));
            (templates.add(Template::get("send on", "/version")), theft)
        });
        let then = config.then.map(|mut request| {
            let body = request["body"].take();
            let body = body.as_str().unwrap_or_default().to_owned();
            (templates.add(template(&request)), body)
        });
        Ok(Self {
            then,
            requests,
            log_outcomes: config.tell,
            next: 0,
            theft,
            stolen: Vec::new(),
            is_done: false,
            fails: config.fail
                && context
                    .label("preflight")
                    .or(context.label("sample"))
                    .is_none(),
        })
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        if self.fails {
            return Err(Failure::new("planted", "a planted failure"));
        }
        while batch.has_room()
            && let Some((template, own)) = self.requests.get(self.next)
        {
            self.next += 1;
            let mut request = batch.request(*template);
            if let Some(path) = own["own"].as_str() {
                request = request.path(path);
            }
            for (name, value) in own["ownHeaders"].as_object().into_iter().flatten() {
                request = request.header(name, value.as_str().unwrap_or_default());
            }
            if let Some(ms) = own["deadlineMs"].as_u64() {
                request.deadline(Duration::from_millis(ms));
            }
        }
        if let Some((template, theft)) = &self.theft {
            for value in self.stolen.drain(..) {
                let path = format!("{}{value}", theft.to);
                batch.request(*template).path(path.as_str());
                self.is_done = true;
            }
            if !self.is_done {
                return Ok(());
            }
        }
        if let Some((template, body)) = &self.then {
            let Some(value) = self.stolen.pop().filter(|_| !self.is_done) else {
                return Ok(());
            };
            let body = body.replace("$captured", &value);
            batch.request(*template).body(body.as_str());
            self.is_done = true;
        }
        if self.next >= self.requests.len() {
            batch.finish();
        }
        Ok(())
    }
}

fn template(request: &Value) -> Template {
    let text = |key: &str, default: &str| request[key].as_str().unwrap_or(default).to_owned();
    let mut template = Template::new(
        text("series", "scripted"),
        text("method", "GET"),
        text("path", "/version"),
    )
    .body(text("body", ""));
    for (name, value) in request["headers"].as_object().into_iter().flatten() {
        template = template.header(name.clone(), value.as_str().unwrap_or_default());
    }
    for pointer in request["capture"].as_array().into_iter().flatten() {
        template = template.capture(pointer.as_str().unwrap_or_default());
    }
    template
}

impl ReactiveGenerator for Scripted {
    fn observe(&mut self, outcomes: &Outcomes) -> Result<(), Failure> {
        for outcome in outcomes.iter() {
            if self.log_outcomes {
                kperf_sdk::warn!(
                    "status {}, failure {}, captured {}",
                    outcome.status.unwrap_or_default(),
                    outcome.failure.unwrap_or("none"),
                    String::from_utf8_lossy(outcome.captured)
                );
            }
            let wants_value = self.theft.is_some() || self.then.is_some();
            if wants_value && !outcome.captured.is_empty() && !self.is_done {
                let value = outcome.value(0);
                let text = value
                    .as_str()
                    .map_or_else(|| value.to_string(), str::to_owned);
                self.stolen.push(text);
            }
        }
        Ok(())
    }
}

kperf_sdk::export_generator!(Scripted: ReactiveGenerator);
