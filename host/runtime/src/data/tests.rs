use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::*;

/// A file of zeros: its length, and the number of times it was opened.
#[derive(Debug, Default)]
struct Zeros(u64, AtomicUsize);

impl DataFiles for Zeros {
    fn open(&self, path: &str) -> Result<Box<dyn Read + Send>, Failure> {
        self.1.fetch_add(1, Relaxed);
        match path {
            "zeros" => Ok(Box::new(io::repeat(0).take(self.0))),
            _ => Err(failure("not-found", path)),
        }
    }
}

fn length(data: &mut Data, offset: u64) -> u64 {
    data.read("zeros".to_owned(), offset).unwrap().len() as u64
}

#[test]
fn a_file_is_read_in_pages_to_its_end() {
    let size = 2 * PAGE_BYTES + 10;
    let mut data = Data {
        files: Some(Arc::new(Zeros(size, AtomicUsize::default()))),
        ..Data::default()
    };
    let mut offset = 0;
    for expected in [PAGE_BYTES, PAGE_BYTES, 10, 0, 0] {
        assert_eq!(length(&mut data, offset), expected);
        offset += expected;
    }
    // Read again from the start, and from the middle of a page.
    assert_eq!(length(&mut data, 0), PAGE_BYTES);
    assert_eq!(length(&mut data, PAGE_BYTES + 4), PAGE_BYTES - 4);
    assert_eq!(length(&mut data, 2 * PAGE_BYTES), 10);
    assert_eq!(length(&mut data, size + 99), 0);
    assert_eq!(data.read("a".to_owned(), 0).unwrap_err().code, "not-found");
    assert_eq!(length(&mut data, 1), PAGE_BYTES - 1);
}

#[test]
fn two_places_of_a_file_are_read_in_turns_without_beginning_again() {
    let zeros = Arc::new(Zeros(20 * PAGE_BYTES, AtomicUsize::default()));
    let mut data = Data {
        files: Some(Arc::clone(&zeros) as Arc<dyn DataFiles>),
        ..Data::default()
    };
    for page in 0..10 {
        assert_eq!(length(&mut data, page * PAGE_BYTES), PAGE_BYTES);
        assert_eq!(length(&mut data, (page + 10) * PAGE_BYTES), PAGE_BYTES);
    }
    assert_eq!(zeros.1.load(Relaxed), 2);
    assert_eq!(data.progress(), 20 * PAGE_BYTES);
    for _ in 0..100 {
        length(&mut data, 0);
    }
    assert_eq!(data.progress(), 80 * PAGE_BYTES);
}

#[test]
fn without_files_nothing_is_read() {
    let refused = Data::default().read("a".to_owned(), 0).unwrap_err();
    assert_eq!(refused.code, "denied");
}
