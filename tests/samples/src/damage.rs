//! Mutations of tool output. All use one seed, so failures are reproducible.

use kperf_splitmix::SplitMix64;

#[derive(Clone, Debug)]
pub(crate) struct Random(SplitMix64);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(SplitMix64::new(seed))
    }

    /// Returns a number in `0..bound`, or 0 if `bound` is 0.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        let bound = u64::try_from(bound).unwrap_or(u64::MAX).max(1);
        usize::try_from(self.0.next_u64() % bound).unwrap_or(0)
    }

    pub(crate) fn pick<'a, T>(&mut self, from: &'a [T]) -> &'a T {
        &from[self.below(from.len())]
    }
}

/// Returns the first `length` bytes of `text`.
pub(crate) fn cut(text: &str, length: usize) -> String {
    String::from_utf8_lossy(&text.as_bytes()[..length.min(text.len())]).into_owned()
}

/// Joins a prefix of `first` with a suffix of `second`.
pub(crate) fn splice(random: &mut Random, first: &str, second: &str) -> String {
    let head = &first.as_bytes()[..random.below(first.len() + 1)];
    let tail = &second.as_bytes()[random.below(second.len() + 1)..];
    String::from_utf8_lossy(&[head, tail].concat()).into_owned()
}

pub(crate) fn flip(random: &mut Random, text: &str) -> String {
    let mut bytes = text.as_bytes().to_vec();
    for _ in 0..=random.below(8) {
        let place = random.below(bytes.len());
        let bit = random.below(8);
        if let Some(byte) = bytes.get_mut(place) {
            *byte ^= 1 << bit;
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Duplicates a range of lines, or the whole text.
pub(crate) fn repeat(random: &mut Random, text: &str) -> String {
    if random.below(3) == 0 {
        return format!("{text}{text}");
    }
    let lines: Vec<_> = text.split_inclusive('\n').collect();
    let from = random.below(lines.len() + 1);
    let to = from + random.below(lines.len() - from + 1);
    let mut all = lines[..to].concat();
    all.push_str(&lines[from..].concat());
    all
}

/// Replaces one number with an invalid or extreme value.
pub(crate) fn renumber(random: &mut Random, text: &str) -> String {
    const STRANGE: [&str; 16] = [
        "-1",
        "-0",
        "1e999",
        "-1e999",
        "NaN",
        "inf",
        "0",
        "",
        "1,5",
        "9",
        "1e-320",
        "0x10",
        "null",
        "\"1\"",
        "{}",
        "99999999999999999999999999999999999999999999999999999999999999999999999999999999999999999999",
    ];
    let is_digit = |char: char| char.is_ascii_digit() || char == '.';
    let mut spans = Vec::new();
    let mut start = None;
    for (place, char) in text.char_indices().chain([(text.len(), ' ')]) {
        match (start, is_digit(char)) {
            (None, true) => start = Some(place),
            (Some(from), false) => {
                spans.push((from, place));
                start = None;
            }
            _ => {}
        }
    }
    let mut all = text.to_owned();
    if !spans.is_empty() {
        let &(from, to) = random.pick(&spans);
        all.replace_range(from..to, random.pick::<&str>(&STRANGE));
    }
    all
}

/// Inserts lines from another stream between the lines of `text`.
pub(crate) fn interleave(random: &mut Random, text: &str, others: &[&str]) -> String {
    let mut lines: Vec<_> = text.split_inclusive('\n').collect();
    for _ in 0..=random.below(4) {
        let place = random.below(lines.len() + 1);
        // A final line without a newline would merge with the inserted line.
        let after_open_line = place > 0 && !lines[place - 1].ends_with('\n');
        if !after_open_line {
            lines.insert(place, random.pick::<&str>(others));
        }
    }
    lines.concat()
}
