//! Shows the progress of an upload or download on the status line.

use crate::base::size::format_bytes;
use crate::op::ProgressSink;
use crate::ui::Ui;
use std::sync::{Mutex, PoisonError};

pub(crate) struct TransferProgress<'a> {
    ui: &'a Ui,
    label: Mutex<String>,
}

impl<'a> TransferProgress<'a> {
    pub(crate) fn new(ui: &'a Ui) -> Self {
        Self { ui, label: Mutex::default() }
    }
}

impl ProgressSink for TransferProgress<'_> {
    fn bytes(&self, done: u64, total: Option<u64>) {
        let label = self.label.lock().unwrap_or_else(PoisonError::into_inner);
        let of = total.map_or_else(String::new, |total| format!(" of {}", format_bytes(total)));
        self.ui.set_status(Some(&format!("{}: {}{of}", *label, format_bytes(done))));
    }

    fn line(&self, text: &str) {
        text.clone_into(&mut self.label.lock().unwrap_or_else(PoisonError::into_inner));
        self.ui.set_status(Some(text));
    }
}
