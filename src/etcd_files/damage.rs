//! A fault in a file, with its location.

use std::fmt;
use std::io;

/// The file is damaged, or cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The damaged page; `None`: the file as a whole.
    pub page: Option<u64>,
    pub reason: String,
    /// It could not be read, so it is unknown whether it is damaged.
    pub unreadable: bool,
}

impl Damage {
    pub fn file(reason: impl Into<String>) -> Self {
        Self { page: None, reason: reason.into(), unreadable: false }
    }

    /// The file could not be read. A file that ends too early counts as damaged, not as unreadable.
    pub fn from_read_error(page: Option<u64>, error: &io::Error) -> Self {
        Self {
            page,
            reason: format!("cannot be read: {error}"),
            unreadable: error.kind() != io::ErrorKind::UnexpectedEof,
        }
    }

    pub fn page(page: u64, reason: impl Into<String>) -> Self {
        Self { page: Some(page), reason: reason.into(), unreadable: false }
    }

    /// Prefixes the reason with the file, for when there are several.
    #[must_use]
    pub fn in_file(self, path: &str) -> Self {
        Self { page: None, reason: format!("{path}: {self}"), unreadable: self.unreadable }
    }
}

impl From<io::Error> for Damage {
    fn from(error: io::Error) -> Self {
        Self::from_read_error(None, &error)
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.page {
            Some(page) => write!(out, "page {page}: {}", self.reason),
            None => out.write_str(&self.reason),
        }
    }
}

impl std::error::Error for Damage {}
