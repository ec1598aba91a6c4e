use super::*;
use crate::random::Random;

fn render(part: impl Part) -> String {
    let mut bytes = Vec::new();
    part.write(&mut bytes);
    String::from_utf8(bytes).unwrap()
}

#[test]
fn numbers_strings_and_tuples_render_as_request_text() {
    for number in [0, 1, 9, 10, 99, 100, u64::from(u32::MAX), u64::MAX] {
        assert_eq!(render(number), number.to_string());
    }
    assert_eq!(
        render(("a", 7_u64, &"b".to_owned(), 3_u32, 5_usize)),
        "a7b35"
    );
    assert_eq!(render((format_args!("{:03}", 5), &b"x"[..])), "005x");
    assert_eq!(render(Random::new(1).alphanumeric(12)).len(), 12);
}

#[test]
fn all_zero_columns_are_encoded_as_empty() {
    let mut batch = Batch::new(4, 0);
    batch.fill(TemplateId(0));
    let batch = batch.into_wit().unwrap();
    assert_eq!(batch.count, 4);
    assert!(batch.template.is_empty() && batch.path_len.is_empty());
    assert!(batch.body_len.is_empty() && batch.tag.is_empty() && batch.arena.is_empty());
    assert!(batch.extra.is_empty());
    assert!(!batch.done);
}

#[test]
fn one_non_zero_value_gives_column_a_value_per_request() {
    let mut batch = Batch::new(8, 0);
    batch.request(TemplateId(0));
    batch.request(TemplateId(2)).tag(9);
    batch.request(TemplateId(0)).path(("/a/", 1_u64));
    batch.request(TemplateId(0)).body("{}").tag(0);
    batch.request(TemplateId(1));
    batch.finish();
    assert!(!batch.has_room());
    let batch = batch.into_wit().unwrap();
    assert_eq!(batch.count, 5);
    assert_eq!(batch.template, [0, 2, 0, 0, 1]);
    assert_eq!(batch.path_len, [0, 0, 4, 0, 0]);
    assert_eq!(batch.body_len, [0, 0, 0, 2, 0]);
    assert_eq!(batch.tag, [0, 9, 0, 0, 0]);
    assert_eq!(batch.arena, b"/a/1{}");
    assert!(batch.done);
}

#[test]
fn batch_is_full_at_body_size_limit() {
    let mut batch = Batch::new(64, 0);
    while batch.has_room() {
        batch
            .request(TemplateId(0))
            .body("x".repeat(300_000).as_str());
    }
    assert_eq!(batch.len(), 4);
    assert!(batch.into_wit().is_ok());
}

#[test]
fn batch_buffer_stores_path_before_body_in_any_call_order() {
    let mut batch = Batch::new(2, 0);
    batch
        .request(TemplateId(0))
        .body("bo")
        .path("/p")
        .body("dy")
        .path("ath");
    batch.request(TemplateId(0)).path("/q").path("?x").body("z");
    let batch = batch.into_wit().unwrap();
    assert_eq!(batch.path_len, [5, 4]);
    assert_eq!(batch.body_len, [4, 1]);
    assert_eq!(batch.arena, b"/pathbody/q?xz");
}

#[test]
fn headers_and_deadlines_become_extra_columns() {
    let mut batch = Batch::new(4, 0);
    batch.request(TemplateId(0)).header("x-none", "");
    batch
        .request(TemplateId(0))
        .header("if-match", ("\"", 5_u64))
        .header("if-match", "\"")
        .deadline(Duration::from_micros(1));
    batch.request(TemplateId(0)).header("x-a", "bc");
    batch.request(TemplateId(0)).header("if-match", "*");
    let extra = batch.into_wit().unwrap().extra;
    let column = |name: &str, numbers: [u64; 4], text: &str| wit::Column {
        name: name.to_owned(),
        numbers: numbers.to_vec(),
        text: text.into(),
    };
    let expected = [
        column("header:if-match", [0, 3, 0, 1], "\"5\"*"),
        column("header:x-a", [0, 0, 2, 0], "bc"),
        column("deadline-ms", [0, 1, 0, 0], ""),
    ];
    assert_eq!(extra, expected);
}

#[test]
fn tag_can_be_reset_to_zero() {
    let mut batch = Batch::new(2, 0);
    batch.request(TemplateId(0)).tag(3).tag(0);
    assert_eq!(batch.into_wit().unwrap().tag, [0]);
}

#[test]
fn exceeding_batch_limit_fails_with_overflow() {
    let mut batch = Batch::new(1, 0);
    assert_eq!(batch.room(), 1);
    batch.fill(TemplateId(0));
    batch.fill(TemplateId(0));
    assert_eq!(batch.len(), 1);
    batch.request(TemplateId(0));
    assert_eq!(batch.room(), 0);
    assert_eq!(batch.into_wit().unwrap_err().code, "batch-overflow");
}
