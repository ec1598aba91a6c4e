//! The server's address.

use std::fmt;
use std::net::IpAddr;

use crate::ParamError;

/// Address or name of the server, safe as a command line argument.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host(String);

impl Host {
    /// Accepts an IPv4 address, an IPv6 address or a DNS name.
    pub fn new(text: impl Into<String>) -> Result<Self, ParamError> {
        let text = text.into();
        let is_dns_name = |text: &str| {
            text.len() <= 253
                && text.split('.').all(|label| {
                    (1..=63).contains(&label.len())
                        && label
                            .bytes()
                            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
                        && !label.starts_with('-')
                        && !label.ends_with('-')
                })
        };
        if text.parse::<IpAddr>().is_ok() || is_dns_name(&text) {
            return Ok(Self(text));
        }
        let message = format!("`{text}` is neither an IP address nor a DNS name");
        Err(ParamError::new("server", message))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Formats `host:port`, with IPv6 addresses in brackets.
    pub fn with_port(&self, port: u16) -> String {
        if self.is_ipv6() {
            format!("[{}]:{port}", self.0)
        } else {
            format!("{}:{port}", self.0)
        }
    }

    pub fn is_ipv4(&self) -> bool {
        matches!(self.0.parse(), Ok(IpAddr::V4(_)))
    }

    pub fn is_ipv6(&self) -> bool {
        matches!(self.0.parse(), Ok(IpAddr::V6(_)))
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_ip_addresses_and_dns_names() {
        for good in ["10.0.0.1", "fd00::1", "worker-1.net.svc", "localhost"] {
            assert!(Host::new(good).is_ok(), "{good}");
        }
        for bad in [
            "", "-F", "--file=x", "a b", "a;b", "a..b", "http://x", "a/b", "[::1]", "x:80", "ä",
        ] {
            assert!(Host::new(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn appending_port_wraps_ipv6_address_in_brackets() {
        assert_eq!(Host::new("::1").unwrap().with_port(80), "[::1]:80");
        assert_eq!(Host::new("a").unwrap().with_port(80), "a:80");
    }
}
