//! A vector that grows without copying all its elements.

const CHUNK_LEN: usize = 1024;

/// A push moves fewer than [`CHUNK_LEN`] elements, regardless of the length.
#[derive(Debug)]
pub(super) struct ChunkedVec<T> {
    /// No chunk is empty, and every chunk but the last is full.
    chunks: Vec<Vec<T>>,
}

impl<T> ChunkedVec<T> {
    pub(super) fn new() -> Self {
        Self { chunks: Vec::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.chunks
            .split_last()
            .map_or(0, |(last, full)| full.len() * CHUNK_LEN + last.len())
    }

    pub(super) fn get(&self, index: usize) -> Option<&T> {
        self.chunks.get(index / CHUNK_LEN)?.get(index % CHUNK_LEN)
    }

    pub(super) fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        let chunk = self.chunks.get_mut(index / CHUNK_LEN)?;
        chunk.get_mut(index % CHUNK_LEN)
    }

    pub(super) fn push(&mut self, element: T) {
        match self.chunks.last_mut() {
            Some(chunk) if chunk.len() < CHUNK_LEN => chunk.push(element),
            _ => self.chunks.push(vec![element]),
        }
    }

    /// Removes an element, and moves the last element into the gap. Returns `None` if `index` is out of bounds.
    pub(super) fn swap_remove(&mut self, index: usize) -> Option<T> {
        if index >= self.len() {
            return None;
        }
        let last = self.chunks.last_mut()?.pop()?;
        self.chunks.pop_if(|chunk| chunk.is_empty());
        Some(match self.get_mut(index) {
            Some(element) => std::mem::replace(element, last),
            None => last,
        })
    }
}

#[cfg(test)]
mod tests;
