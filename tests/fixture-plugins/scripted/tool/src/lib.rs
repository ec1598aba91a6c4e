//! A tool that asks the host to run the commands in its configuration.

use kperf_sdk::tool::prelude::*;

/// Each command is a program and its arguments; `$HOST` becomes the server's address.
#[derive(Deserialize, JsonSchema, Default)]
#[serde(crate = "kperf_sdk::serde", default)]
struct Config {
    server: Vec<String>,
    client: Vec<String>,
    /// A variable of the client's environment: name and value.
    environment: Option<(String, String)>,
}

struct Scripted;

fn command(words: &[String], host: &str) -> Command {
    let mut words = words.iter().map(|word| word.replace("$HOST", host));
    Command::new(words.next().unwrap_or_default(), words)
}

impl Tool for Scripted {
    type Config = Config;

    fn plan(context: &PlanContext, config: Config) -> Result<Plan, Failure> {
        assert!(config.client != ["panic"], "the client is `panic`");
        let server = command(&config.server, &context.server_host);
        let mut client = command(&config.client, &context.server_host);
        if let Some((key, value)) = config.environment {
            client.environment = vec![Label { key, value }];
        }
        let mut plan = Plan::new(server, client)
            .port(5201)
            .min_time_limit_ms(8000)
            .main_metric("x");
        plan.one_client_at_a_time = true;
        Ok(plan)
    }

    /// Fails with the client's output and an escape sequence.
    fn parse(output: &Output) -> Result<Vec<Reading>, Failure> {
        let start = |text: &str| text.chars().take(300).collect::<String>();
        let message = format!(
            "stdout [{}] stderr [{}] \u{1b}[31mred",
            start(&output.stdout),
            start(&output.stderr)
        );
        Err(Failure::new("malformed", message))
    }
}

kperf_sdk::export_tool!(Scripted);
