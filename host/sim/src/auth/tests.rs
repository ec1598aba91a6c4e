use super::*;

#[test]
fn authenticates_token_client_certificate_and_anonymous() {
    let (credentials, _) = Credentials::generate(IpAddr::from([127, 0, 0, 1])).unwrap();
    let mut headers = HeaderMap::new();
    assert_eq!(
        credentials.authenticate(&headers, false),
        Some(Identity::Anonymous)
    );
    assert_eq!(
        credentials.authenticate(&headers, true),
        Some(Identity::Admin)
    );
    headers.insert(
        AUTHORIZATION,
        format!("Bearer {}", credentials.token).parse().unwrap(),
    );
    assert_eq!(
        credentials.authenticate(&headers, false),
        Some(Identity::Admin)
    );
    for header in ["Bearer x", "Basic eDp5", "x", ""] {
        headers.insert(AUTHORIZATION, header.parse().unwrap());
        assert_eq!(credentials.authenticate(&headers, true), None, "{header}");
    }
    assert!(!format!("{credentials:?}").contains(&credentials.token));
}
