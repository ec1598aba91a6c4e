//! The simulated container log: numbered lines, identical for all containers.

use std::sync::Arc;

#[derive(Clone, Debug)]
pub(crate) struct ContainerLog {
    pub(crate) text: bytes::Bytes,
    /// The byte offset of each line.
    pub(crate) line_offsets: Arc<[usize]>,
}

impl ContainerLog {
    pub(crate) fn new(lines: usize) -> Self {
        let mut text = Vec::new();
        let mut line_offsets = Vec::with_capacity(lines);
        for i in 0..lines {
            line_offsets.push(text.len());
            let item = i % 97;
            let line = format!(
                "level=info line={i} msg=\"request served\" path=/items/{item} status=200\n"
            );
            text.extend_from_slice(line.as_bytes());
        }
        Self {
            text: text.into(),
            line_offsets: line_offsets.into(),
        }
    }
}
