use super::*;

#[test]
fn objects_take_lines_and_columns_do_not() {
    let json = r#"{"a":[1,2],"b":[{"c":"x,\"{y\\"},[]],"d":{},"e":[]}"#;
    let expected = r#"{
  "a": [1,2],
  "b": [
    {
      "c": "x,\"{y\\"
    },
    []
  ],
  "d": {},
  "e": []
}"#;
    // The output does not depend on how the input is chunked.
    for size in [1, 7, json.len()] {
        let mut text = Indented::new(Vec::new());
        for part in json.as_bytes().chunks(size) {
            text.write_all(part).unwrap();
        }
        assert_eq!(String::from_utf8(text.into_inner()).unwrap(), expected);
    }
}
