use flate2::{Compression, write::GzEncoder};
use http_body_util::Full;

use super::*;

const GZIP: (&str, &str) = ("content-encoding", "gzip");

fn compress(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

async fn sum((name, value): (&str, &str), body: &[u8]) -> Result<f64, ScrapeError> {
    let body = Full::new(Bytes::copy_from_slice(body));
    let response = Response::builder().header(name, value).body(body).unwrap();
    let mut sum = 0.0;
    read_metrics(response, 1 << 20, |_| true, |sample| sum += sample.value).await?;
    Ok(sum)
}

#[tokio::test]
async fn inflates_all_chunks_and_rejects_truncated_gzip() {
    let text: String = (0..20_000)
        .map(|index| format!("a{{b=\"{index}\"}} 1\n"))
        .collect();
    let body = compress(&text);
    assert!(body.len() > 2 * CHUNK_BYTES);
    assert_eq!(sum(GZIP, &body).await.unwrap(), 20_000.0);
    assert!(sum(GZIP, &body[..body.len() - 4]).await.is_err());
}

#[tokio::test]
async fn limits_the_decompressed_size() {
    let result = sum(GZIP, &compress(&"# comment\n".repeat(200_000))).await;
    assert!(
        matches!(result, Err(ScrapeError::TooLarge(_))),
        "{result:?}"
    );
}

#[tokio::test]
async fn last_newline_is_optional_if_the_length_is_known() {
    assert_eq!(sum(("content-length", "4"), b"a 12").await.unwrap(), 12.0);
    assert!(sum(("connection", "close"), b"a 12").await.is_err());
}

#[tokio::test]
async fn highly_compressed_response_yields_to_other_tasks() {
    let body = compress(&"# comment\n".repeat(100_000));
    let (mut read, mut polls) = (std::pin::pin!(sum(GZIP, &body)), 0);
    let counted = std::future::poll_fn(|context| {
        polls += 1;
        read.as_mut().poll(context)
    });
    counted.await.unwrap();
    assert!(polls >= 15, "{polls}");
}
