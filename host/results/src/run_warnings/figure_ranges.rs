//! Merges messages that differ only in their figures.

/// The sizes of the units that one quantity may have in different messages.
const UNITS: [(&str, f64); 8] = [
    ("ns", 1e-9),
    ("us", 1e-6),
    ("ms", 1e-3),
    ("min", 60.0),
    ("h", 3600.0),
    ("KiB", 1024.0),
    ("MiB", 1024.0 * 1024.0),
    ("GiB", 1024.0 * 1024.0 * 1024.0),
];
const CLOSING: [char; 5] = [')', ',', ';', ':', '.'];

/// A number in a message, and the word after it.
#[derive(Clone, Copy)]
struct Figure<'a> {
    number: &'a str,
    next_word: &'a str,
    value: f64,
}

impl<'a> Figure<'a> {
    fn parse(words: &[&'a str], index: usize) -> Option<Self> {
        let number = *words.get(index)?;
        let next_word = words.get(index + 1).copied().unwrap_or_default();
        let digits = number.trim_start_matches('(').trim_end_matches(CLOSING);
        let value: f64 = digits.trim_end_matches('%').replace(',', "").parse().ok()?;
        let unit = UNITS
            .iter()
            .find(|(unit, _)| *unit == next_word.trim_end_matches(CLOSING));
        Some(Self {
            number,
            next_word,
            value: value * unit.map_or(1.0, |(_, size)| *size),
        })
    }

    /// Returns `2.2 to 18.0 ms` or `900 ms to 1.2 s`, with the punctuation around the figures.
    fn range_to(self, high: Self) -> String {
        let mut words = vec![self.number.trim_end_matches(CLOSING)];
        if self.next_word != high.next_word {
            words.push(self.next_word.trim_end_matches(CLOSING));
        }
        words.extend(["to", high.number.trim_start_matches('('), high.next_word]);
        words.join(" ").trim_end().to_owned()
    }
}

/// Replaces each figure that differs with its range. Returns `None` if other words differ, such as addresses.
pub(super) fn merge(messages: &[String]) -> Option<String> {
    let messages: Vec<Vec<&str>> = messages
        .iter()
        .map(|message| message.split(' ').collect())
        .collect();
    let first = messages.first()?;
    if messages.iter().any(|words| words.len() != first.len()) {
        return None;
    }
    let is_common = |index: usize| {
        messages
            .iter()
            .all(|words| words.get(index) == first.get(index))
    };
    let (mut merged, mut index) = (Vec::new(), 0);
    while let Some(word) = first.get(index) {
        // The same number may have different units. The 99 of `p99` is no figure.
        if is_common(index) && (is_common(index + 1) || Figure::parse(first, index).is_none()) {
            merged.push((*word).to_owned());
            index += 1;
            continue;
        }
        let figures = messages.iter().map(|words| Figure::parse(words, index));
        let mut figures: Vec<Figure<'_>> = figures.collect::<Option<_>>()?;
        figures.sort_by(|a, b| a.value.total_cmp(&b.value));
        merged.push(figures.first()?.range_to(*figures.last()?));
        index += 2;
    }
    Some(merged.join(" "))
}
