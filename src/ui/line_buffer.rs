//! Prints long lists in batches.

/// The number of lines that are printed at once.
const BATCH_SIZE: usize = 1000;

/// Prints the remaining lines when it is dropped.
pub(crate) struct LineBuffer<'u> {
    pending: Vec<String>,
    print: Box<dyn Fn(&str) + 'u>,
}

impl<'u> LineBuffer<'u> {
    pub(crate) fn new(print: impl Fn(&str) + 'u) -> Self {
        Self { pending: Vec::new(), print: Box::new(print) }
    }

    pub(crate) fn push(&mut self, line: String) {
        self.pending.push(line);
        if self.pending.len() == BATCH_SIZE {
            self.flush();
        }
    }

    fn flush(&mut self) {
        if !self.pending.is_empty() {
            (self.print)(&self.pending.join("\n"));
            self.pending.clear();
        }
    }
}

impl Drop for LineBuffer<'_> {
    fn drop(&mut self) {
        self.flush();
    }
}
