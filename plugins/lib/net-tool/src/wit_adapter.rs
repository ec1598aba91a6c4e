//! Adapts a [`Tool`] to a plugin component by converting its plan and metrics to the WIT types.

use std::marker::PhantomData;

use kperf_sdk::failure::{Failure, Label};
use kperf_sdk::tool as wit;

use crate::output_normalisation::normalise_output;
use crate::{Command, Exit, Host, Mesh, Metric, Output, Plan, Purpose, Ready, Tool};

/// The type that `kperf_sdk::export_tool!` needs for a [`Tool`].
#[derive(Debug)]
pub struct Component<T>(PhantomData<T>);

impl<T: Tool + 'static> wit::Tool for Component<T> {
    type Config = T::Params;

    fn default_config() -> Option<serde_json::Value> {
        serde_json::to_value(T::Params::default()).ok()
    }

    fn plan(context: &wit::PlanContext, config: T::Params) -> Result<wit::Plan, Failure> {
        let plan = Host::new(&context.server_host)
            .and_then(|server| T::plan(&config, &server))
            .map_err(|error| Failure::invalid_config(error.key, error.message))?;
        Ok(to_wit_plan(plan, T::MAIN_METRIC))
    }

    fn parse(finished: &wit::Output) -> Result<Vec<wit::Reading>, Failure> {
        let output = Output {
            stdout: normalise_output(&finished.stdout).into_owned(),
            stderr: normalise_output(&finished.stderr).into_owned(),
            exit: match (finished.timed_out, &*finished.signal, finished.exit_code) {
                (true, _, _) => Exit::TimedOut,
                (false, "", Some(code)) => Exit::Code(code),
                (false, "", None) => Exit::Unknown,
                (false, signal, _) => Exit::Signal(signal.to_owned()),
            },
            args: finished.arguments.clone(),
            clipped: finished.clipped,
        };
        match T::parse(&output) {
            Ok(metrics) => Ok(metrics.into_iter().map(to_wit_reading).collect()),
            Err(error) => Err(Failure::new(error.class.as_str(), error.message)),
        }
    }
}

fn to_wit_label((key, value): (String, String)) -> Label {
    Label { key, value }
}

fn to_wit_command(command: Command) -> wit::Command {
    wit::Command {
        program: command.program,
        arguments: command.args,
        environment: command.env.into_iter().map(to_wit_label).collect(),
    }
}

fn to_wit_reading(metric: Metric) -> wit::Reading {
    wit::Reading {
        name: metric.name,
        value: metric.value,
        unit: metric.unit.to_owned(),
        labels: metric.labels.into_iter().map(to_wit_label).collect(),
    }
}

fn to_wit_plan(plan: Plan, main_metric: &str) -> wit::Plan {
    wit::Plan {
        server: to_wit_command(plan.server),
        client: to_wit_command(plan.client),
        ports: plan
            .ports
            .into_iter()
            .map(|port| wit::Port {
                number: port.number,
                protocol: "tcp".to_owned(),
                purpose: match port.purpose {
                    Purpose::Control => "control",
                    Purpose::Data => "data",
                    Purpose::ControlAndData => "control-and-data",
                }
                .to_owned(),
            })
            .collect(),
        ready: match plan.ready {
            Ready::Connect { port } => format!("connect:{port}"),
            Ready::Line { text } => format!("line:{text}"),
        },
        min_time_limit_ms: u64::from(plan.time_limit_seconds) * 1000,
        one_client_at_a_time: plan.one_client_at_a_time,
        mesh_refused: match plan.mesh {
            Mesh::Allowed => String::new(),
            Mesh::Unsupported(reason) => reason.to_owned(),
        },
        main_metric: main_metric.to_owned(),
        hints: Vec::new(),
    }
}
