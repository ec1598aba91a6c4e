//! A sans-I/O TLS client: records from the server go in, and records for the server collect in a buffer.
//!
//! This module drives rustls's unbuffered connection, which decrypts records in place in the socket's read buffer. The
//! buffered connection would first copy them, 4 KiB at a time.

use std::io;

use rustls::{
    client::UnbufferedClientConnection,
    unbuffered::{
        ConnectionState, EncodeError, EncryptError, InsufficientSizeError, UnbufferedStatus,
    },
};

use crate::plan;

/// Space for the record headers and tags of one write. rustls reports the required size if it needs more.
const OVERHEAD_BYTES: usize = 128;

pub(crate) struct Tls {
    connection: UnbufferedClientConnection,
    /// Received bytes that rustls needs again, such as the start of an incomplete record.
    pub(super) rest: Vec<u8>,
    /// Records that have not been written to the socket yet.
    pub(super) output: Vec<u8>,
    /// True once the server has sent `close_notify`.
    pub(super) is_closed: bool,
    /// After an error, rustls must not receive more bytes.
    failure: Option<rustls::Error>,
}

/// The data to send after all received records have been processed.
#[derive(Clone, Copy)]
enum Then<'a> {
    Nothing,
    Data(&'a [u8]),
    CloseNotify,
}

impl Tls {
    /// Creates a session with the ClientHello in its output buffer.
    pub(crate) fn new(settings: &plan::Tls) -> io::Result<Self> {
        let plan::Tls {
            config,
            server_name,
            ..
        } = settings.clone();
        let mut tls = Self {
            connection: UnbufferedClientConnection::new(config, server_name).map_err(invalid)?,
            rest: Vec::new(),
            output: Vec::new(),
            is_closed: false,
            failure: None,
        };
        tls.receive(&mut [], &mut |_| {})?;
        Ok(tls)
    }

    pub(crate) fn is_handshaking(&self) -> bool {
        self.connection.is_handshaking()
    }

    pub(crate) fn alpn_protocol(&self) -> Option<&[u8]> {
        self.connection.alpn_protocol()
    }

    /// Returns the error that ended the connection, if any.
    pub(crate) fn check(&self) -> io::Result<()> {
        self.failure.clone().map(invalid).map_or(Ok(()), Err)
    }

    /// Passes the plaintext of all complete records to `on_data`. `records` must start with [`Self::pending`].
    pub(crate) fn receive(
        &mut self,
        records: &mut [u8],
        take: &mut dyn FnMut(&[u8]),
    ) -> io::Result<()> {
        let used = self.process(records, take, Then::Nothing)?;
        self.rest.clear();
        self.rest
            .extend_from_slice(records.get(used..).unwrap_or_default());
        Ok(())
    }

    pub(crate) fn send(&mut self, data: &[u8]) -> io::Result<()> {
        self.append(Then::Data(data))
    }

    pub(crate) fn close(&mut self) -> io::Result<()> {
        self.append(Then::CloseNotify)
    }

    fn append(&mut self, then: Then<'_>) -> io::Result<()> {
        let mut rest = std::mem::take(&mut self.rest);
        // The pending bytes contain no complete record, so they cannot yield data.
        let used = self.process(&mut rest, &mut |_| {}, then)?;
        rest.drain(..used);
        self.rest = rest;
        Ok(())
    }

    /// Returns the number of bytes consumed from `records`.
    fn process(
        &mut self,
        records: &mut [u8],
        take: &mut dyn FnMut(&[u8]),
        then: Then<'_>,
    ) -> io::Result<usize> {
        self.check()?;
        let mut used = 0;
        loop {
            let unused = records.get_mut(used..).unwrap_or_default();
            match self.step(unused, take, then, &mut used) {
                Ok(true) => {}
                Ok(false) => return Ok(used),
                Err(error) => {
                    // Put the alert into the output, so that the server's log names the reason.
                    while self.connection.wants_write()
                        && self.step(&mut [], take, Then::Nothing, &mut 0) == Ok(true)
                    {
                    }
                    self.failure = Some(error.clone());
                    return Err(invalid(error));
                }
            }
        }
    }

    /// Performs the next action that rustls requests. Returns false if rustls needs more bytes from the server.
    fn step(
        &mut self,
        records: &mut [u8],
        take: &mut dyn FnMut(&[u8]),
        then: Then<'_>,
        used: &mut usize,
    ) -> Result<bool, rustls::Error> {
        let UnbufferedStatus { discard, state } = self.connection.process_tls_records(records);
        *used += discard;
        let output = &mut self.output;
        match (state?, then) {
            (ConnectionState::ReadTraffic(mut traffic), _) => {
                while let Some(record) = traffic.next_record().transpose()? {
                    *used += record.discard;
                    take(record.payload);
                }
            }
            (ConnectionState::EncodeTlsData(mut record), _) => extend(output, 0, |room| {
                record.encode(room).map_err(|error| match error {
                    EncodeError::InsufficientSize(size) => EncryptError::InsufficientSize(size),
                    EncodeError::AlreadyEncoded => EncryptError::EncryptExhausted,
                })
            })?,
            (ConnectionState::TransmitTlsData(records), _) => records.done(),
            (ConnectionState::PeerClosed, _) => self.is_closed = true,
            (ConnectionState::WriteTraffic(mut traffic), Then::Data(data)) => {
                extend(output, data.len(), |room| traffic.encrypt(data, room))?;
                return Ok(false);
            }
            (ConnectionState::WriteTraffic(mut traffic), Then::CloseNotify) => {
                extend(output, 0, |room| traffic.queue_close_notify(room))?;
                return Ok(false);
            }
            (_, Then::Data(_)) => return Err(rustls::Error::HandshakeNotComplete),
            (_, Then::Nothing | Then::CloseNotify) => return Ok(false),
        }
        Ok(true)
    }
}

/// Appends the records that `write` produces for `bytes` bytes of plaintext.
fn extend(
    output: &mut Vec<u8>,
    bytes: usize,
    mut write: impl FnMut(&mut [u8]) -> Result<usize, EncryptError>,
) -> Result<(), rustls::Error> {
    let (start, mut room) = (output.len(), bytes + OVERHEAD_BYTES);
    loop {
        output.resize(start + room, 0);
        let written = write(output.get_mut(start..).unwrap_or_default());
        output.truncate(start + written.as_ref().copied().unwrap_or(0));
        match written {
            Ok(_) => return Ok(()),
            Err(EncryptError::InsufficientSize(InsufficientSizeError { required_size })) => {
                room = required_size;
            }
            Err(EncryptError::EncryptExhausted) => return Err(rustls::Error::EncryptError),
        }
    }
}

fn invalid(error: rustls::Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

#[cfg(test)]
mod tests;
