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

    pub(crate) fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len())]
    }
}

/// Returns the first `length` bytes of `text`.
pub(crate) fn truncate(text: &str, length: usize) -> String {
    String::from_utf8_lossy(&text.as_bytes()[..length.min(text.len())]).into_owned()
}

/// Joins a prefix of `first` with a suffix of `second`.
pub(crate) fn splice(random: &mut Random, first: &str, second: &str) -> String {
    let head = &first.as_bytes()[..random.below(first.len() + 1)];
    let tail = &second.as_bytes()[random.below(second.len() + 1)..];
    String::from_utf8_lossy(&[head, tail].concat()).into_owned()
}

pub(crate) fn flip_bits(random: &mut Random, text: &str) -> String {
    let mut bytes = text.as_bytes().to_vec();
    for _ in 0..=random.below(8) {
        let index = random.below(bytes.len());
        let bit = random.below(8);
        if let Some(byte) = bytes.get_mut(index) {
            *byte ^= 1 << bit;
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Duplicates a range of lines, or the whole text.
pub(crate) fn duplicate_lines(random: &mut Random, text: &str) -> String {
    if random.below(3) == 0 {
        return format!("{text}{text}");
    }
    let lines: Vec<_> = text.split_inclusive('\n').collect();
    let from = random.below(lines.len() + 1);
    let to = from + random.below(lines.len() - from + 1);
    let mut mutated = lines[..to].concat();
    mutated.push_str(&lines[from..].concat());
    mutated
}

/// Replaces one number with an invalid or extreme value.
pub(crate) fn replace_number(random: &mut Random, text: &str) -> String {
    const REPLACEMENTS: [&str; 16] = [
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
    for (index, char) in text.char_indices().chain([(text.len(), ' ')]) {
        match (start, is_digit(char)) {
            (None, true) => start = Some(index),
            (Some(from), false) => {
                spans.push((from, index));
                start = None;
            }
            _ => {}
        }
    }
    let mut mutated = text.to_owned();
    if !spans.is_empty() {
        let &(from, to) = random.pick(&spans);
        mutated.replace_range(from..to, random.pick::<&str>(&REPLACEMENTS));
    }
    mutated
}

/// Inserts lines from another stream between the lines of `text`.
pub(crate) fn interleave(random: &mut Random, text: &str, other_lines: &[&str]) -> String {
    let mut lines: Vec<_> = text.split_inclusive('\n').collect();
    for _ in 0..=random.below(4) {
        let index = random.below(lines.len() + 1);
        // A final line without a newline would merge with the inserted line.
        let after_unterminated_line = index > 0 && !lines[index - 1].ends_with('\n');
        if !after_unterminated_line {
            lines.insert(index, random.pick::<&str>(other_lines));
        }
    }
    lines.concat()
}
