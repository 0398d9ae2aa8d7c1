//! Separates the settings that etcdops understands from those that it has merely found. Only the former may name a member or shape advice.

use super::{ConfigState, Doubt};
use crate::host::systemd::env_file::About;

/// Stands for a part of a value that a script computes at run time.
pub(super) const COMPUTED: &str = "$(…)";

/// What is known about the value of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Known<'a> {
    Value(&'a str),
    Unset,
    /// etcd may get any value, or none.
    NotUnderstood(&'a Doubt),
}

impl<'a> Known<'a> {
    pub fn of(value: Option<&'a str>) -> Self {
        value.filter(|value| !value.is_empty()).map_or(Self::Unset, Self::Value)
    }

    /// The value, if it is set and understood.
    pub fn value(self) -> Option<&'a str> {
        match self {
            Self::Value(value) => Some(value),
            Self::Unset | Self::NotUnderstood(_) => None,
        }
    }
}

impl ConfigState {
    /// Finds a reason why no setting can be relied on.
    pub fn find_doubt_about_all_settings(&self) -> Option<&Doubt> {
        self.doubts.iter().find(|doubt| doubt.about == About::Anything)
    }

    /// A setting at the next start.
    pub fn known(&self, key: &str) -> Known<'_> {
        let value = self.value(key);
        // Other doubts about one setting only keep etcdops from editing it.
        let is_expanded_later = value.is_some_and(|value| value.contains(['$', '`', '%']));
        let doubt =
            self.find_doubt_about_all_settings().or_else(|| self.find_doubt_about(key).filter(|_| is_expanded_later));
        doubt.map_or_else(|| Known::of(value), Known::NotUnderstood)
    }
}
