//! The queue of objects that were created and not yet deleted.

use std::collections::VecDeque;

/// Maximum number of objects to track, which takes 8 MiB. Further objects are never deleted.
pub(crate) const MAX_QUEUED: usize = 1 << 20;

/// Numbers of created objects, oldest first.
#[derive(Debug, Default)]
pub(crate) struct CreatedQueue(VecDeque<u64>);

impl CreatedQueue {
    pub(crate) fn take_oldest(&mut self) -> Option<u64> {
        self.0.pop_front()
    }

    /// Appends a number, unless the queue is full.
    pub(crate) fn push(&mut self, number: u64) {
        if self.0.len() < MAX_QUEUED {
            self.0.push_back(number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_of_created_pods_is_fifo_and_bounded() {
        let mut created = CreatedQueue::default();
        assert_eq!(created.take_oldest(), None);
        for number in 0..MAX_QUEUED as u64 + 10 {
            created.push(number);
        }
        assert_eq!(created.0.len(), MAX_QUEUED);
        assert_eq!(created.take_oldest(), Some(0));
        created.push(0);
        assert_eq!(created.take_oldest(), Some(1));
        assert_eq!(created.0.back(), Some(&0));
    }
}
