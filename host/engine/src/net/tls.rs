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

use crate::config;

/// Space for the record headers and tags of one write. rustls reports the required size if it needs more.
const OVERHEAD_BYTES: usize = 128;

pub(crate) struct TlsSession {
    connection: UnbufferedClientConnection,
    /// Received bytes that rustls needs again, such as the start of an incomplete record.
    pub(crate) pending: Vec<u8>,
    /// Records that have not been written to the socket yet.
    pub(crate) output: Vec<u8>,
    /// True once the server has sent `close_notify`.
    pub(super) is_closed: bool,
    /// After an error, rustls must not receive more bytes.
    failure: Option<rustls::Error>,
}

/// The data to send after all received records have been processed.
#[derive(Clone, Copy)]
enum Outgoing<'a> {
    Nothing,
    Data(&'a [u8]),
    CloseNotify,
}

impl TlsSession {
    /// Creates a session with the ClientHello in its output buffer.
    pub(crate) fn new(settings: &config::TlsConfig) -> io::Result<Self> {
        let config::TlsConfig {
            config,
            server_name,
            ..
        } = settings.clone();
        let mut tls = Self {
            connection: UnbufferedClientConnection::new(config, server_name)
                .map_err(to_io_error)?,
            pending: Vec::new(),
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
        self.failure.clone().map(to_io_error).map_or(Ok(()), Err)
    }

    /// Passes the plaintext of all complete records to `on_data`. `records` must start with [`Self::pending`].
    pub(crate) fn receive(
        &mut self,
        records: &mut [u8],
        on_data: &mut dyn FnMut(&[u8]),
    ) -> io::Result<()> {
        let used = self.process(records, on_data, Outgoing::Nothing)?;
        self.pending.clear();
        self.pending
            .extend_from_slice(records.get(used..).unwrap_or_default());
        Ok(())
    }

    pub(crate) fn send(&mut self, data: &[u8]) -> io::Result<()> {
        self.append(Outgoing::Data(data))
    }

    pub(crate) fn close(&mut self) -> io::Result<()> {
        self.append(Outgoing::CloseNotify)
    }

    fn append(&mut self, outgoing: Outgoing<'_>) -> io::Result<()> {
        let mut pending = std::mem::take(&mut self.pending);
        // The pending bytes contain no complete record, so they cannot yield data.
        let used = self.process(&mut pending, &mut |_| {}, outgoing)?;
        pending.drain(..used);
        self.pending = pending;
        Ok(())
    }

    /// Returns the number of bytes consumed from `records`.
    fn process(
        &mut self,
        records: &mut [u8],
        on_data: &mut dyn FnMut(&[u8]),
        outgoing: Outgoing<'_>,
    ) -> io::Result<usize> {
        self.check()?;
        let mut used = 0;
        loop {
            let unused = records.get_mut(used..).unwrap_or_default();
            match self.step(unused, on_data, outgoing, &mut used) {
                Ok(true) => {}
                Ok(false) => return Ok(used),
                Err(error) => {
                    // Put the alert into the output, so that the server's log names the reason.
                    while self.connection.wants_write()
                        && self.step(&mut [], on_data, Outgoing::Nothing, &mut 0) == Ok(true)
                    {
                    }
                    self.failure = Some(error.clone());
                    return Err(to_io_error(error));
                }
            }
        }
    }

    /// Performs the next action that rustls requests. Returns false if rustls needs more bytes from the server.
    fn step(
        &mut self,
        records: &mut [u8],
        on_data: &mut dyn FnMut(&[u8]),
        outgoing: Outgoing<'_>,
        used: &mut usize,
    ) -> Result<bool, rustls::Error> {
        let UnbufferedStatus { discard, state } = self.connection.process_tls_records(records);
        *used += discard;
        let output = &mut self.output;
        match (state?, outgoing) {
            (ConnectionState::ReadTraffic(mut traffic), _) => {
                while let Some(record) = traffic.next_record().transpose()? {
                    *used += record.discard;
                    on_data(record.payload);
                }
            }
            (ConnectionState::EncodeTlsData(mut record), _) => {
                append_records(output, 0, |buffer| {
                    record.encode(buffer).map_err(|error| match error {
                        EncodeError::InsufficientSize(size) => EncryptError::InsufficientSize(size),
                        EncodeError::AlreadyEncoded => EncryptError::EncryptExhausted,
                    })
                })?
            }
            (ConnectionState::TransmitTlsData(records), _) => records.done(),
            (ConnectionState::PeerClosed, _) => self.is_closed = true,
            (ConnectionState::WriteTraffic(mut traffic), Outgoing::Data(data)) => {
                append_records(output, data.len(), |buffer| traffic.encrypt(data, buffer))?;
                return Ok(false);
            }
            (ConnectionState::WriteTraffic(mut traffic), Outgoing::CloseNotify) => {
                append_records(output, 0, |buffer| traffic.queue_close_notify(buffer))?;
                return Ok(false);
            }
            (_, Outgoing::Data(_)) => return Err(rustls::Error::HandshakeNotComplete),
            (_, Outgoing::Nothing | Outgoing::CloseNotify) => return Ok(false),
        }
        Ok(true)
    }
}

/// Appends the records that `write` produces for `bytes` bytes of plaintext.
fn append_records(
    output: &mut Vec<u8>,
    bytes: usize,
    mut write: impl FnMut(&mut [u8]) -> Result<usize, EncryptError>,
) -> Result<(), rustls::Error> {
    let (start, mut capacity) = (output.len(), bytes + OVERHEAD_BYTES);
    loop {
        output.resize(start + capacity, 0);
        let written = write(output.get_mut(start..).unwrap_or_default());
        output.truncate(start + written.as_ref().copied().unwrap_or(0));
        match written {
            Ok(_) => return Ok(()),
            Err(EncryptError::InsufficientSize(InsufficientSizeError { required_size })) => {
                capacity = required_size;
            }
            Err(EncryptError::EncryptExhausted) => return Err(rustls::Error::EncryptError),
        }
    }
}

fn to_io_error(error: rustls::Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

#[cfg(test)]
mod tests;
