//! An exporter that runs the write and send steps in its configuration and logs each result. Without steps, it logs
//! the codes of the findings.

use kperf_sdk::exporter::prelude::*;

#[derive(Deserialize, JsonSchema, Default)]
#[serde(crate = "kperf_sdk::serde", default)]
#[schemars(extend("x-role" = "report-exporter"))]
#[schemars(extend("x-query-files" = {"anyKey": ["probe"], "anyItemKey": ["expr"]}))]
struct Config {
    /// One object per step: `op` is the operation, and the other keys are its arguments.
    steps: Vec<Value>,
}

struct Scripted {
    steps: Vec<Value>,
    sink: String,
}

impl Exporter for Scripted {
    type Config = Config;

    fn begin(context: BeginContext, config: Config) -> Result<Self, Failure> {
        context.convert_queries(|file| {
            let expr = file["probe"].as_str().ok_or("probe: expected a string")?;
            Ok(json!({"queries": [{"name": "my probe", "expr": expr}]}))
        })?;
        Ok(Self {
            steps: config.steps,
            sink: context.sink,
        })
    }

    fn finish(self, report: Report) -> Result<(), Failure> {
        if self.steps.is_empty() {
            let findings = report.findings.iter();
            let codes: Vec<&str> = findings.map(|finding| &*finding.code).collect();
            kperf_sdk::warn!("findings: {}", codes.join(" "));
        }
        for step in &self.steps {
            match self.perform(step) {
                Ok(output) => kperf_sdk::warn!("[{step}] OK {output}"),
                Err(error) => kperf_sdk::warn!("[{step}] ERR {} {}", error.code, error.message),
            }
        }
        Ok(())
    }
}

impl Scripted {
    fn perform(&self, step: &Value) -> Result<String, Failure> {
        let text = |key: &str| step[key].as_str().unwrap_or_default();
        let sink = step["sink"].as_str().unwrap_or(&self.sink);
        match text("op") {
            // `name` is the file name in a directory sink; `mib` appends that many MiB of filler.
            "file" => {
                let mut output = match text("name") {
                    "" => Output::open(sink)?,
                    name => Output::open_in(sink, name)?,
                };
                output.write_all(text("text").as_bytes())?;
                let mebibyte = vec![b'x'; 1 << 20];
                for _ in 0..step["mib"].as_u64().unwrap_or(0) {
                    output.write_all(&mebibyte)?;
                }
                output.finish()?;
                Ok("written".to_owned())
            }
            "send" => {
                let mut delivery = Delivery::new(text("method"), text("path")).body(text("body"));
                for (name, value) in step["headers"].as_object().into_iter().flatten() {
                    delivery = delivery.header(name.clone(), value.as_str().unwrap_or_default());
                }
                let response = sink::send(sink, &delivery)?;
                let body = String::from_utf8_lossy(&response.body).into_owned();
                Ok(format!("{} {body}", response.status))
            }
            other => Err(Failure::new("no-such-step", other)),
        }
    }
}

kperf_sdk::export_exporter!(Scripted);
