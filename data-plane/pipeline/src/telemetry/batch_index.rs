//! Where a name stands in the batch that a core fills.
//!
//! Promise: a name is put into a batch once, however often it is met, and found there again by one comparison.

use std::cell::Cell;

/// The place of one name in the newest batch that has it.
#[derive(Debug, Default)]
pub(crate) struct Place {
    /// The number of that batch; the first is 1.
    batch: Cell<u64>,
    at: Cell<u32>,
}

impl Place {
    /// The place among the `names` of the batch with this number, to which it is added if it is not there yet.
    pub(crate) fn within<T>(&self, batch: u64, names: &mut Vec<T>, name: impl FnOnce() -> T) -> u32 {
        if self.batch.get() != batch {
            self.batch.set(batch);
            self.at.set(u32::try_from(names.len()).expect("a batch has no more names than lines or events"));
            names.push(name());
        }
        self.at.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_in_each_batch_once() {
        let (a, b) = (Place::default(), Place::default());
        for number in 1..4 {
            let mut names = Vec::new();
            let found = [&b, &a, &b].map(|place| place.within(number, &mut names, || number));
            assert_eq!((found, names.len()), ([0, 1, 0], 2));
        }
    }
}
