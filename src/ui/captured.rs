//! A `Ui` for tests, which keeps its output in memory.

use std::io::Write;
use std::sync::{Arc, Mutex};

use super::screen::Screen;
use super::{OutputOptions, Ui, lock};

/// The output of a captured `Ui`.
#[derive(Clone, Default)]
pub struct Captured {
    data: Buffer,
    talk: Buffer,
}

impl Captured {
    pub fn data(&self) -> String {
        self.data.text()
    }

    pub fn talk(&self) -> String {
        self.talk.text()
    }
}

#[derive(Clone, Default)]
pub(super) struct Buffer(Arc<Mutex<Vec<u8>>>);

impl Buffer {
    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(&lock(&self.0)).into_owned()
    }
}

impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        lock(&self.0).extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Ui {
    /// For tests: both streams are kept in memory.
    pub fn captured(manner: OutputOptions, screen: Screen) -> (Arc<Self>, Captured) {
        let captured = Captured::default();
        let data = Box::new(captured.data.clone());
        let talk = Box::new(captured.talk.clone());
        (Arc::new(Self::with_streams(manner, screen, data, talk)), captured)
    }
}
