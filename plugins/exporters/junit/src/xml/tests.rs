use super::*;

fn suite(text: &str) -> Suite {
    Suite {
        name: text.to_owned(),
        length_ns: 1_500_000_000,
        cases: vec![
            Case {
                name: text.to_owned(),
                length_ns: 250,
                failures: vec![text.to_owned(), text.to_owned()],
                skipped: None,
            },
            Case {
                name: "passes".to_owned(),
                length_ns: 0,
                failures: Vec::new(),
                skipped: None,
            },
            Case {
                name: "skipped".to_owned(),
                length_ns: 0,
                failures: Vec::new(),
                skipped: Some(text.to_owned()),
            },
        ],
    }
}

/// Covers all characters below U+10000 and a few above.
#[test]
fn any_text_comes_back_as_it_is_printed() {
    let all: String = (0..=0xffff_u32)
        .chain([0x1_0000, 0x1_f600, 0x10_fffd, 0x10_ffff])
        .filter_map(char::from_u32)
        .chain("]]> <!-- --> <![CDATA[ &amp; &#0;".chars())
        .collect();
    let kept = kperf_text::printable(&all);
    let text = document(&suite(&all));
    for acts in ['\u{1b}', '\u{7}', '\u{9b}', '\u{202e}', '\u{fffe}'] {
        assert!(!text.contains(acts), "{acts:?}");
    }
    let parsed = roxmltree::Document::parse(&text).unwrap();
    let root = parsed.root_element();
    assert_eq!(root.attribute("name"), Some(kept.as_str()));
    let case = root.first_element_child().unwrap();
    assert_eq!(case.attribute("name"), Some(kept.as_str()));
    assert_eq!(case.attribute("classname"), Some(kept.as_str()));
    let failure = case.first_element_child().unwrap();
    assert_eq!(failure.text().unwrap(), format!("{kept}\n{kept}"));
}

#[test]
fn the_layout_is_clusterloader2_s() {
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
