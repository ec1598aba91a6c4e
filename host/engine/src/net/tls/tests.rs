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
    client: TlsSession,
    server: ServerConnection,
    /// The data that the client has received.
    data: Vec<u8>,
}

impl Pair {
    /// The server's certificate is for `localhost`.
    fn new(version: &'static SupportedProtocolVersion, name: &'static str) -> Self {
        let certified_key = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let provider = Arc::new(crate::config::crypto_provider());
        let key = PrivateKeyDer::Pkcs8(certified_key.signing_key.serialize_der().into());
        let server = ServerConfig::builder_with_provider(Arc::clone(&provider));
        let server = server.with_protocol_versions(&[version]).unwrap();
        let server = server.with_no_client_auth();
        let server = server.with_single_cert(vec![certified_key.cert.der().clone()], key);
        let mut server = ServerConnection::new(Arc::new(server.unwrap())).unwrap();
        server.set_buffer_limit(None);
        let mut roots = RootCertStore::empty();
        roots.add(certified_key.cert.der().clone()).unwrap();
        let client = ClientConfig::builder_with_provider(provider);
        let client = client.with_safe_default_protocol_versions().unwrap();
        let settings = config::TlsConfig {
            config: Arc::new(client.with_root_certificates(roots).with_no_client_auth()),
            server_name: name.try_into().unwrap(),
            is_verified: true,
        };
        Self {
            client: TlsSession::new(&settings).unwrap(),
            server,
            data: Vec::new(),
        }
    }

    fn handshake(&mut self, chunk_size: usize) -> io::Result<()> {
        while self.client.is_handshaking() || self.server.is_handshaking() {
            self.flush_to_server().unwrap();
            self.flush_to_client(chunk_size)?;
        }
        Ok(())
    }

    /// Returns the data that the server has received.
    fn flush_to_server(&mut self) -> Result<Vec<u8>, rustls::Error> {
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

    fn take_server_records(&mut self) -> Vec<u8> {
        let mut records = Vec::new();
        while self.server.wants_write() {
            self.server.write_tls(&mut records).unwrap();
        }
        records
    }

    fn flush_to_client(&mut self, chunk_size: usize) -> io::Result<()> {
        let records = self.take_server_records();
        let mut chunks = records.chunks(chunk_size);
        chunks.try_for_each(|chunk| self.receive(chunk))
    }

    fn receive(&mut self, chunk: &[u8]) -> io::Result<()> {
        let mut records = [&self.client.pending, chunk].concat();
        let mut on_data = |data: &[u8]| self.data.extend_from_slice(data);
        self.client.receive(&mut records, &mut on_data)
    }
}

fn payload(bytes: usize) -> Vec<u8> {
    (0..bytes).map(|index| (index % 251) as u8).collect()
}

#[test]
fn prefers_the_algorithms_that_need_the_least_cpu_time() {
    let provider = config::crypto_provider();
    assert_eq!(provider.kx_groups[0].name(), rustls::NamedGroup::X25519);
    let suite = provider.cipher_suites[0].suite();
    assert_eq!(suite, rustls::CipherSuite::TLS13_AES_128_GCM_SHA256);
}

#[test]
fn reassembles_fragmented_tls_records() {
    for version in [&TLS12, &TLS13] {
        for chunk_size in [1, 5, 1000, 16_406, 1 << 20] {
            let mut pair = Pair::new(version, "localhost");
            pair.handshake(chunk_size).unwrap();
            pair.server.writer().write_all(&payload(40_000)).unwrap();
            pair.server.send_close_notify();
            pair.flush_to_client(chunk_size).unwrap();
            assert_eq!(pair.data, payload(40_000));
            assert!(pair.client.is_closed);
            pair.client.send(&payload(200_000)).unwrap();
            pair.client.close().unwrap();
            assert_eq!(pair.flush_to_server().unwrap(), payload(200_000));
            assert_eq!(pair.server.reader().read(&mut [0]).unwrap(), 0);
        }
    }
}

#[test]
fn can_send_while_receiving_partial_record_and_after_key_update() {
    let mut pair = Pair::new(&TLS13, "localhost");
    pair.handshake(100).unwrap();
    pair.server.refresh_traffic_keys().unwrap();
    pair.server.writer().write_all(&payload(300)).unwrap();
    for byte in pair.take_server_records() {
        pair.receive(&[byte]).unwrap();
        pair.client.send(b"request").unwrap();
        assert_eq!(pair.flush_to_server().unwrap(), b"request");
    }
    assert_eq!(pair.data, payload(300));
}

#[test]
fn tampered_record_fails_after_delivering_earlier_data() {
    let mut pair = Pair::new(&TLS13, "localhost");
    pair.handshake(100).unwrap();
    pair.server.writer().write_all(b"first").unwrap();
    pair.server.writer().write_all(b"second").unwrap();
    let mut records = pair.take_server_records();
    *records.last_mut().unwrap() ^= 1;
    pair.receive(&records).unwrap_err();
    assert_eq!(pair.data, b"first");
    pair.client.send(b"more").unwrap_err();
    let alert = rustls::Error::AlertReceived(AlertDescription::BadRecordMac);
    assert_eq!(pair.flush_to_server(), Err(alert));
}

#[test]
fn rejects_certificate_name_mismatch_with_alert() {
    let mut pair = Pair::new(&TLS13, "elsewhere");
    let error = pair.handshake(1 << 20).unwrap_err().to_string();
    assert!(error.contains("invalid peer certificate"), "{error}");
    let alert = rustls::Error::AlertReceived(AlertDescription::BadCertificate);
    assert_eq!(pair.flush_to_server(), Err(alert));
}
