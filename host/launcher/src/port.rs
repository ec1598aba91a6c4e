//! Reserves free TCP ports on loopback, even while nothing listens on them.
//!
//! Time passes between choosing a port and a program listening on it. Two things prevent a conflict: the port is below
//! the kernel's ephemeral range, and the UDP port of the same number serves as a lock. That lock holds against the
//! commands of all users, needs no file, and ends with the process.

use std::{
    hash::{BuildHasher as _, RandomState},
    io,
    net::{Ipv4Addr, TcpListener, UdpSocket},
};

/// Above the default ports of Kubernetes components, and below its node ports.
const FIRST_PORT: u16 = 12_000;
const PORT_COUNT: u16 = 8_000;

/// A port that was free when it was reserved. It is released on drop.
#[derive(Debug)]
pub struct Port {
    number: u16,
    _lock: UdpSocket,
}

impl Port {
    pub fn reserve() -> io::Result<Self> {
        // A random start makes it unlikely that a client of an earlier run reaches this run's server.
        let start = RandomState::new().hash_one(()) as u16 % PORT_COUNT;
        let mut last_error = io::ErrorKind::AddrInUse.into();
        for offset in 0..PORT_COUNT {
            match Self::claim(FIRST_PORT + (start + offset) % PORT_COUNT) {
                Ok(port) => return Ok(port),
                Err(error) => last_error = error,
            }
        }
        Err(io::Error::other(format!(
            "no free port on 127.0.0.1 from {FIRST_PORT} to {}: {last_error}",
            FIRST_PORT + PORT_COUNT - 1
        )))
    }

    /// Reserves a given port. Fails if it is reserved or in use.
    pub fn claim(number: u16) -> io::Result<Self> {
        let address = (Ipv4Addr::LOCALHOST, number);
        let lock = UdpSocket::bind(address)?;
        TcpListener::bind(address)?;
        Ok(Self {
            number,
            _lock: lock,
        })
    }

    pub fn number(&self) -> u16 {
        self.number
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_and_occupied_ports_cannot_be_claimed() {
        let reserved = Port::reserve().unwrap();
        Port::claim(reserved.number()).unwrap_err();

        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        Port::claim(server.local_addr().unwrap().port()).unwrap_err();
    }
}
