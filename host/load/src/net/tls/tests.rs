use std::{
    io::{Read as _, Write as _},
    sync::Arc,
};

use rustls::{
    AlertDescription, ClientConfig, RootCertStore, ServerConfig, ServerConnection,
    SupportedProtocolVersion,
    version::{TLS12, TLS13},
};
use rustls_pki_types::PrivateKeyDer;

use super::*;

/// A client, paired with a buffered rustls server.
struct Pair {
    client: Tls,
    server: ServerConnection,
    /// The data that the client has received.
    data: Vec<u8>,
}

impl Pair {
    /// The server's certificate is for `localhost`.
    fn new(version: &'static SupportedProtocolVersion, name: &'static str) -> Self {
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
        let server = ServerConfig::builder_with_provider(Arc::clone(&provider));
        let server = server.with_protocol_versions(&[version]).unwrap();
        let server = server.with_no_client_auth();
        let server = server.with_single_cert(vec![made.cert.der().clone()], key);
        let mut server = ServerConnection::new(Arc::new(server.unwrap())).unwrap();
        server.set_buffer_limit(None);
        let mut roots = RootCertStore::empty();
        roots.add(made.cert.der().clone()).unwrap();
        let client = ClientConfig::builder_with_provider(provider);
        let client = client.with_safe_default_protocol_versions().unwrap();
        let settings = plan::Tls {
            config: Arc::new(client.with_root_certificates(roots).with_no_client_auth()),
            server_name: name.try_into().unwrap(),
            is_verified: true,
        };
        Self {
            client: Tls::new(&settings).unwrap(),
            server,
            data: Vec::new(),
        }
    }

    fn shake_hands(&mut self, piece_bytes: usize) -> io::Result<()> {
        while self.client.is_handshaking() || self.server.is_handshaking() {
            self.tell_server().unwrap();
            self.tell_client(piece_bytes)?;
        }
        Ok(())
    }

    /// Returns the data that the server has received.
    fn tell_server(&mut self) -> Result<Vec<u8>, rustls::Error> {
        let output = std::mem::take(&mut self.client.output);
        let (mut records, mut data) = (output.as_slice(), Vec::new());
        while !records.is_empty() {
            self.server.read_tls(&mut records).unwrap();
            self.server.process_new_packets()?;
            // Ends with WouldBlock while the connection is open.
            self.server.reader().read_to_end(&mut data).ok();
        }
        Ok(data)
    }

    fn of_server(&mut self) -> Vec<u8> {
        let mut records = Vec::new();
        while self.server.wants_write() {
            self.server.write_tls(&mut records).unwrap();
        }
        records
    }

    fn tell_client(&mut self, piece_bytes: usize) -> io::Result<()> {
        let records = self.of_server();
        let mut pieces = records.chunks(piece_bytes);
        pieces.try_for_each(|piece| self.receive(piece))
    }

    fn receive(&mut self, piece: &[u8]) -> io::Result<()> {
        let mut records = [&self.client.rest, piece].concat();
        let mut take = |data: &[u8]| self.data.extend_from_slice(data);
        self.client.receive(&mut records, &mut take)
    }
}

fn text(bytes: usize) -> Vec<u8> {
    (0..bytes).map(|at| (at % 251) as u8).collect()
}

#[test]
fn data_arrives_whole_however_records_are_cut() {
    for version in [&TLS12, &TLS13] {
        for piece_bytes in [1, 5, 1000, 16_406, 1 << 20] {
            let mut pair = Pair::new(version, "localhost");
            pair.shake_hands(piece_bytes).unwrap();
            pair.server.writer().write_all(&text(40_000)).unwrap();
            pair.server.send_close_notify();
            pair.tell_client(piece_bytes).unwrap();
            assert_eq!(pair.data, text(40_000));
            assert!(pair.client.is_closed);
            pair.client.send(&text(200_000)).unwrap();
            pair.client.close().unwrap();
            assert_eq!(pair.tell_server().unwrap(), text(200_000));
            assert_eq!(pair.server.reader().read(&mut [0]).unwrap(), 0);
        }
    }
}

#[test]
fn the_client_sends_in_the_middle_of_a_record_and_after_new_keys() {
    let mut pair = Pair::new(&TLS13, "localhost");
    pair.shake_hands(100).unwrap();
    pair.server.refresh_traffic_keys().unwrap();
    pair.server.writer().write_all(&text(300)).unwrap();
    for byte in pair.of_server() {
        pair.receive(&[byte]).unwrap();
        pair.client.send(b"request").unwrap();
        assert_eq!(pair.tell_server().unwrap(), b"request");
    }
    assert_eq!(pair.data, text(300));
}

#[test]
fn a_changed_record_ends_the_connection_after_the_data_before_it() {
    let mut pair = Pair::new(&TLS13, "localhost");
    pair.shake_hands(100).unwrap();
    pair.server.writer().write_all(b"first").unwrap();
    pair.server.writer().write_all(b"second").unwrap();
    let mut records = pair.of_server();
    *records.last_mut().unwrap() ^= 1;
    pair.receive(&records).unwrap_err();
    assert_eq!(pair.data, b"first");
    pair.client.send(b"more").unwrap_err();
    let alert = rustls::Error::AlertReceived(AlertDescription::BadRecordMac);
    assert_eq!(pair.tell_server(), Err(alert));
}

#[test]
fn a_certificate_for_another_name_is_refused_with_an_alert() {
    let mut pair = Pair::new(&TLS13, "elsewhere");
    let error = pair.shake_hands(1 << 20).unwrap_err().to_string();
    assert!(error.contains("invalid peer certificate"), "{error}");
    let alert = rustls::Error::AlertReceived(AlertDescription::BadCertificate);
    assert_eq!(pair.tell_server(), Err(alert));
}
