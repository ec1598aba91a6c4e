use tokio::net::TcpListener;

use super::*;

/// Acts as a SOCKS5 proxy that requires a password; returns the client's request.
async fn mock_socks5_proxy(listener: TcpListener, reply: u8) -> Vec<u8> {
    let (mut stream, _) = listener.accept().await.unwrap();
    let mut greeting = [0; 4];
    stream.read_exact(&mut greeting).await.unwrap();
    assert_eq!(greeting, [5, 2, 0, 2]);
    stream.write_all(&[5, 2]).await.unwrap();
    let mut auth_request = [0; 8];
    stream.read_exact(&mut auth_request).await.unwrap();
    assert_eq!(&auth_request, b"\x01\x02me\x03key");
    stream.write_all(&[1, 0]).await.unwrap();
    let mut request = vec![0; 5 + 11 + 2];
    stream.read_exact(&mut request).await.unwrap();
    stream
        .write_all(&[5, reply, 0, 1, 0, 0, 0, 0, 0, 0, b'!'])
        .await
        .unwrap();
    request
}

#[tokio::test]
async fn socks5_authenticates_and_sends_unresolved_host_name() {
    for (reply, expected) in [
        (0, ""),
        (2, "the proxy does not allow connections to this server"),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = Proxy {
            host: "127.0.0.1".to_owned(),
            port: listener.local_addr().unwrap().port(),
            kind: ProxyKind::Socks5 {
                credentials: Some(("me".to_owned(), "key".to_owned())),
            },
        };
        assert!(!format!("{proxy:?}").contains("key"));
        let (request, tunnel) = tokio::join!(
            mock_socks5_proxy(listener, reply),
            proxy.dial("api.example", 443)
        );
        assert_eq!(request, b"\x05\x01\x00\x03\x0bapi.example\x01\xbb");
        match tunnel {
            // The bytes after the proxy's reply come from the server.
            Ok(mut stream) => assert_eq!(stream.read_u8().await.unwrap(), b'!'),
            Err(error) => assert_eq!(error.to_string(), expected),
        }
    }
}
