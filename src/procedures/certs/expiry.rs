//! Compares the expiry of a certificate before and after its renewal. Pure.

use jiff::{SignedDuration, Timestamp};

/// A renewal with the same lifetime may end a few hours earlier.
const TOLERANCE: SignedDuration = SignedDuration::from_hours(24);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    pub old: Timestamp,
    pub new: Timestamp,
}

impl Expiry {
    /// `expiry 2027-12-30, was 2027-01-08`
    pub fn text(self) -> String {
        format!("expiry {}, was {}", self.new.strftime("%F"), self.old.strftime("%F"))
    }

    /// Returns a warning if the renewed certificate would expire earlier than the current one.
    pub fn warning(self) -> Option<String> {
        (self.old.duration_since(self.new) > TOLERANCE).then(|| {
            format!(
                "The expiry becomes earlier: {} instead of {}. For a longer lifetime, use --valid-for.",
                self.new.strftime("%F"),
                self.old.strftime("%F")
            )
        })
    }
}
