//! The commands, ports and limits of a run.

use std::fmt;

/// A program with its arguments, run without a shell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// Bare name, looked up in the path.
    pub program: String,
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
}

impl Command {
    /// Creates a command that runs in the C locale, because the parsers expect its messages and number format.
    pub fn new<A: Into<String>>(program: &str, args: impl IntoIterator<Item = A>) -> Self {
        Self {
            program: program.to_owned(),
            args: args.into_iter().map(Into::into).collect(),
            env: vec![("LC_ALL".to_owned(), "C".to_owned())],
        }
    }

    pub fn args<A: Into<String>>(&mut self, args: impl IntoIterator<Item = A>) {
        self.args.extend(args.into_iter().map(Into::into));
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Negotiating the test.
    Control,
    /// The traffic of the test.
    Data,
    /// Both negotiation and test traffic.
    ControlAndData,
}

/// A TCP port the server listens on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Port {
    pub number: u16,
    pub purpose: Purpose,
}

impl Port {
    /// The ports of a server that uses one for control and another for the test's traffic. They are the parameters
    /// `port` and `dataPort`.
    pub fn control_and_data(control: u16, data: u16) -> Result<Vec<Self>, ParamError> {
        ParamError::check_range("port", control, 1, u16::MAX)?;
        ParamError::check_range("dataPort", data, 1, u16::MAX)?;
        if control == data {
            let message = format!("dataPort must differ from port; both are {data}");
            return Err(ParamError::new("dataPort", message));
        }
        let ports = [(control, Purpose::Control), (data, Purpose::Data)];
        Ok(ports
            .map(|(number, purpose)| Self { number, purpose })
            .into())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ready {
    /// The server accepts a TCP connection to this port, which is closed at once.
    Connect { port: u16 },
    /// The server has printed a line with this text. For servers that treat every connection as a client.
    Line { text: String },
}

/// Whether the pods may run in a service mesh such as Istio.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mesh {
    /// Allowed, because all traffic uses the listed ports.
    Allowed,
    /// Sidecars must not be injected. Holds the reason.
    Unsupported(&'static str),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The server's command, which runs until it is stopped.
    pub server: Command,
    /// The client's command, which exits on its own. Its output is parsed.
    pub client: Command,
    /// Every port that the server needs, for services and firewalls.
    pub ports: Vec<Port>,
    pub ready: Ready,
    /// Minimum time limit for the client, in seconds. It includes the test, waiting for the server, and a margin.
    pub time_limit_seconds: u32,
    /// True if a server serves only one client at a time, so that pairs of workers must not share it.
    pub one_client_at_a_time: bool,
    pub mesh: Mesh,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParamError {
    /// Name of the parameter in a configuration.
    pub key: String,
    /// Describes the problem and the valid values.
    pub message: String,
}

impl ParamError {
    pub fn new(key: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            key: key.into(),
            message: message.into(),
        }
    }

    pub fn check_range<T: PartialOrd + fmt::Display>(
        key: &str,
        value: T,
        min: T,
        max: T,
    ) -> Result<(), Self> {
        if value >= min && value <= max {
            return Ok(());
        }
        let message = format!("{key} is {value}; it must be from {min} to {max}");
        Err(Self::new(key, message))
    }
}

impl fmt::Display for ParamError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for ParamError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_check_is_inclusive_and_names_parameter() {
        assert_eq!(ParamError::check_range("n", 1, 1, 3), Ok(()));
        assert_eq!(ParamError::check_range("n", 3, 1, 3), Ok(()));
        let error = ParamError::check_range("streams", 129, 1, 128).unwrap_err();
        assert_eq!(error.key, "streams");
        assert_eq!(error.message, "streams is 129; it must be from 1 to 128");
        assert!(ParamError::check_range("n", f64::NAN, 0.0, 1.0).is_err());
    }
}
