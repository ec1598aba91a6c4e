//! Parses the client's arguments. Arguments before `--` are global and arguments after it belong to the test; the same
//! letter means different things in each group.

use net_tool::number_parser::decimal;
use net_tool::option_value;

#[derive(Debug)]
pub(crate) struct Args {
    global: Vec<String>,
    test: Vec<String>,
    /// True if the arguments are available.
    pub(crate) available: bool,
}

/// Layout of the results, chosen by `-k`, `-o` or `-O`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    KeyValue,
    Csv,
    Columns,
}

impl Args {
    pub(crate) fn new(args: &[String]) -> Self {
        let split = args
            .iter()
            .position(|arg| arg == "--")
            .unwrap_or(args.len());
        let (global, test) = args.split_at_checked(split).unwrap_or((args, &[]));
        Self {
            global: global.to_vec(),
            test: test.to_vec(),
            available: !args.is_empty(),
        }
    }

    /// The requested duration in seconds; also `None` if a number of transactions or bytes was requested (a negative
    /// `-l`).
    pub(crate) fn seconds(&self) -> Option<f64> {
        option_value(&self.global, &["-l"]).and_then(decimal)
    }

    /// Name of the test, in upper case.
    pub(crate) fn test(&self) -> Option<String> {
        option_value(&self.global, &["-t"]).map(str::to_uppercase)
    }

    /// The letter for the unit of throughput.
    pub(crate) fn unit(&self) -> Option<&str> {
        option_value(&self.global, &["-f"])
    }

    /// True if more than one transaction may be in flight.
    pub(crate) fn is_burst(&self) -> bool {
        option_value(&self.test, &["-b"]).is_some_and(|size| size != "0")
    }

    /// The requested layout and the selectors, in upper case.
    pub(crate) fn selectors(&self) -> Option<(Layout, Vec<String>)> {
        [
            ("-k", Layout::KeyValue),
            ("-o", Layout::Csv),
            ("-O", Layout::Columns),
        ]
        .into_iter()
        .find_map(|(name, layout)| {
            let list = option_value(&self.test, &[name])?;
            let list = list.split(',').map(|name| name.trim().to_uppercase());
            Some((layout, list.collect()))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separates_global_and_test_specific_options() {
        let line = "-H h -t tcp_rr -l 10 -P 0 -f m -- -P ,15001 -b 4 -k throughput,PROTOCOL";
        let args: Vec<_> = line.split(' ').map(str::to_owned).collect();
        let args = Args::new(&args);
        assert_eq!(args.seconds(), Some(10.0));
        assert_eq!(args.test().as_deref(), Some("TCP_RR"));
        assert_eq!(args.unit(), Some("m"));
        assert!(args.is_burst());
        let (layout, names) = args.selectors().unwrap();
        assert_eq!(layout, Layout::KeyValue);
        assert_eq!(names, ["THROUGHPUT", "PROTOCOL"]);
        assert!(!Args::new(&[]).available);
        assert_eq!(Args::new(&["-l".into(), "-1000".into()]).seconds(), None);
    }
}
