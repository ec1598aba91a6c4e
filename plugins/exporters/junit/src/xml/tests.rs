use super::*;

fn suite(text: &str) -> Suite {
    Suite {
        name: text.to_owned(),
        duration_ns: 1_500_000_000,
        cases: vec![
            Case {
                name: text.to_owned(),
                duration_ns: 250,
                failures: vec![text.to_owned(), text.to_owned()],
                ..Case::default()
            },
            Case {
                name: "passes".to_owned(),
                duration_ns: 0,
                failures: Vec::new(),
                ..Case::default()
            },
            Case {
                name: "skipped".to_owned(),
                duration_ns: 0,
                failures: Vec::new(),
                skipped: Some(text.to_owned()),
                ..Case::default()
            },
        ],
    }
}

/// Covers all characters below U+10000 and a few above.
#[test]
fn arbitrary_text_round_trips_without_control_characters() {
    let input: String = (0..=0xffff_u32)
        .chain([0x1_0000, 0x1_f600, 0x10_fffd, 0x10_ffff])
        .filter_map(char::from_u32)
        .chain("]]> <!-- --> <![CDATA[ &amp; &#0;".chars())
        .collect();
    let printable = kperf_text::printable(&input);
    let text = document(&suite(&input));
    for control in ['\u{1b}', '\u{7}', '\u{9b}', '\u{202e}', '\u{fffe}'] {
        assert!(!text.contains(control), "{control:?}");
    }
    let parsed = roxmltree::Document::parse(&text).unwrap();
    let root = parsed.root_element();
    assert_eq!(root.attribute("name"), Some(printable.as_str()));
    let case = root.first_element_child().unwrap();
    assert_eq!(case.attribute("name"), Some(printable.as_str()));
    assert_eq!(case.attribute("classname"), Some(printable.as_str()));
    let failure = case.first_element_child().unwrap();
    assert_eq!(failure.text().unwrap(), format!("{printable}\n{printable}"));
}

#[test]
fn xml_layout_matches_clusterloader2() {
    assert_eq!(
        document(&suite("a")),
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
         \x20 <testsuite name=\"a\" tests=\"3\" failures=\"1\" errors=\"0\" time=\"1.5\">\n\
         \x20     <testcase name=\"a\" classname=\"a\" time=\"0.00000025\">\n\
         \x20         <failure type=\"Failure\">a&#xA;a</failure>\n\
         \x20     </testcase>\n\
         \x20     <testcase name=\"passes\" classname=\"a\" time=\"0\">\n\
         \x20     </testcase>\n\
         \x20     <testcase name=\"skipped\" classname=\"a\" time=\"0\">\n\
         \x20         <skipped message=\"a\"></skipped>\n\
         \x20     </testcase>\n\
         \x20 </testsuite>\n"
    );
}
