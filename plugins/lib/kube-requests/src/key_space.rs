//! Key spaces: objects `<prefix>-0` to `<prefix>-<size - 1>`, one chosen at random for each request.

use kperf_sdk::Failure;
use kperf_sdk::generator::{OpenContext, Template};
use kperf_sdk::random::Random;

use crate::{Query, encode_path};

/// Numbered objects in one collection.
#[derive(Clone, Debug)]
pub struct KeySpace {
    size: u64,
    random: Random,
    /// The parts of the path before and after the key.
    path: String,
    suffix: String,
    collection: String,
}

impl KeySpace {
    /// Creates a key space of `size` objects named `<name>-<key>` in a collection. A size below 1 is an error.
    pub fn new(
        context: &OpenContext,
        collection: &str,
        name: &str,
        size: i64,
        query: &Query,
    ) -> Result<Self, Failure> {
        let size = u64::try_from(size).unwrap_or(0);
        if size == 0 {
            let message = "keySpaceSize must > 0";
            return Err(Failure::invalid_config("keySpaceSize", message));
        }
        Ok(Self {
            size,
            random: context.random(),
            path: format!("{}-", encode_path(&crate::join_path(&[collection, name]))),
            suffix: query.suffix(),
            collection: encode_path(collection),
        })
    }

    /// Returns a template for requests to these objects. Its series name has a placeholder instead of the object name.
    pub fn template(&self, method: &str) -> Template {
        let path = format!("{}/:name{}", self.collection, self.suffix);
        Template::new(format!("{method} {path}"), method, path)
    }

    #[inline]
    pub fn choose(&mut self) -> u64 {
        self.random.below(self.size)
    }

    /// Returns the path of the object with this key, in parts.
    #[inline]
    pub fn path(&self, key: u64) -> (&str, u64, &str) {
        (&self.path, key, &self.suffix)
    }

    /// Returns the random number generator, for other random choices in a request.
    pub fn random(&mut self) -> &mut Random {
        &mut self.random
    }
}

#[cfg(test)]
mod tests;
