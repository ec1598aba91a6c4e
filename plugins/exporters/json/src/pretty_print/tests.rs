use super::*;

#[test]
fn indents_objects_and_keeps_scalar_arrays_inline() {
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
        let mut writer = IndentWriter::new(Vec::new());
        for chunk in json.as_bytes().chunks(size) {
            writer.write_all(chunk).unwrap();
        }
        assert_eq!(String::from_utf8(writer.into_inner()).unwrap(), expected);
    }
}
