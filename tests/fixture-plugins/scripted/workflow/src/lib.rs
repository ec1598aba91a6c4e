//! A workflow that reads a ConfigMap, and then sends a configurable second request.

use kperf_sdk::generator::prelude::*;

#[derive(Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", deny_unknown_fields)]
struct Config {
    /// The path of the second step, which expects 404. The schema requires it, and has a default.
    #[schemars(extend("default" = "/api/v1/namespaces/ns-0/configmaps/missing"))]
    then: String,
}

struct Workflow {
    read: TemplateId,
    then: TemplateId,
    path: String,
}

impl Generator for Workflow {
    type Config = Config;

    fn open(_: &OpenContext, config: Config, templates: &mut Templates) -> Result<Self, Failure> {
        let plural = discover("v1", "ConfigMap")?.plural;
        let path = format!("/api/v1/namespaces/ns-0/{plural}/cm-0");
        let then = Template::get("then", &path).expect([404]);
        Ok(Self {
            read: templates.add(
                Template::get("read", &path)
                    .capture("/kind")
                    .workflow("lookup"),
            ),
            then: templates.add(then.workflow("lookup")),
            path: config.then,
        })
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        batch.fill(self.read);
        Ok(())
    }
}

impl WorkflowGenerator for Workflow {
    fn advance(&mut self, outcome: &Outcome<'_>, next: &mut Batch) -> Result<Action, Failure> {
        count("steps", 1);
        Ok(if !outcome.is_success() {
            Action::Fail("unexpected status".to_owned())
        } else if outcome.template == self.read {
            let request = next.request(self.then);
            // Only a real response reveals the path, so the host cannot find it by sampling the plugin.
            if outcome.value(0) == "ConfigMap" {
                request.path(self.path.as_str());
            }
            Action::Send
        } else {
            Action::Succeed
        })
    }
}

kperf_sdk::export_generator!(Workflow: WorkflowGenerator);
