//! A description as a flat list of facts, so that one comparison covers all its parts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{HostDescription, Values};
use crate::base::humanize::abbreviate_inline;
use crate::cluster::certificate::identity::CaName;

/// What a fact is about. A change of an earlier topic often causes those of later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Topic {
    Link,
    Mount,
    Version,
    Setting,
    TrustedCas,
    Issuer,
    KeyUsages,
    Names,
    Subject,
    Unit,
    Environment,
    Addresses,
    PeerAddress,
    Owner,
    Mode,
}

/// The topics that a run of etcdops changes together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Aspect {
    Version,
    Settings,
    Certificates,
    Directories,
}

impl Topic {
    /// `None`: etcdops never changes this.
    pub fn aspect(self) -> Option<Aspect> {
        match self {
            Self::Version => Some(Aspect::Version),
            Self::Setting => Some(Aspect::Settings),
            Self::TrustedCas | Self::Issuer | Self::KeyUsages | Self::Names | Self::Subject => {
                Some(Aspect::Certificates)
            }
            Self::Owner | Self::Mode => Some(Aspect::Directories),
            Self::Link | Self::Mount | Self::Unit | Self::Environment | Self::Addresses | Self::PeerAddress => None,
        }
    }

    /// Whether a change has no effect on a running etcd.
    pub fn is_read_at_start(self) -> bool {
        !matches!(
            self,
            Self::Issuer
                | Self::KeyUsages
                | Self::Names
                | Self::Subject
                | Self::Addresses
                | Self::PeerAddress
                | Self::Owner
                | Self::Mode
        )
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Unset,
    /// It is set, but may be a secret.
    Hidden,
    Text(String),
    Set(BTreeSet<String>),
    Ca(CaName),
}

impl Value {
    pub(super) fn matches(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Ca(one), Self::Ca(other)) => one.may_be(other),
            _ => self == other,
        }
    }

    /// Whether this set has all that `old` has. One more CA, name or address breaks nothing.
    pub(super) fn extends(&self, old: &Self) -> bool {
        matches!((self, old), (Self::Set(new), Self::Set(old)) if new.is_superset(old))
    }

    fn from_option(text: Option<impl ToString>) -> Self {
        text.map_or(Self::Unset, |text| Self::Text(text.to_string()))
    }

    fn from_items(items: impl IntoIterator<Item = impl ToString>) -> Self {
        Self::Set(items.into_iter().map(|item| item.to_string()).collect())
    }
}

impl fmt::Display for Value {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unset => out.write_str("not set"),
            Self::Hidden => out.write_str("set"),
            Self::Text(text) if text.is_empty() => out.write_str("empty"),
            Self::Text(text) => out.write_str(text),
            Self::Set(items) if items.is_empty() => out.write_str("empty"),
            Self::Set(items) => out.write_str(&abbreviate_inline(&Vec::from_iter(items))),
            Self::Ca(ca) => ca.fmt(out),
        }
    }
}

impl Serialize for Value {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Unset => serializer.serialize_none(),
            Self::Hidden => serializer.serialize_str(crate::base::secret::REDACTED),
            Self::Text(text) => text.serialize(serializer),
            Self::Set(items) => items.serialize(serializer),
            Self::Ca(ca) => ca.to_string().serialize(serializer),
        }
    }
}

/// A topic, and the setting, directive, variable, path or peer within it.
pub(super) type Key = (Topic, String);

#[derive(Clone, Debug)]
pub(super) struct Fact {
    pub(super) value: Value,
    pub(super) file: Option<String>,
}

#[derive(Default)]
pub(super) struct Facts {
    known: BTreeMap<Key, Fact>,
    /// The topics in which a name without a fact is known to be unset.
    complete: BTreeSet<Topic>,
}

impl Facts {
    pub(super) fn of(description: &HostDescription) -> Self {
        let mut facts = Self::default();
        if let Some(version) = description.version {
            facts.add(Topic::Version, "etcd", Value::Text(version.to_string()), None);
        }
        facts.add_all(Topic::Setting, description.settings.as_ref());
        facts.add_all(Topic::Unit, description.unit.as_ref());
        facts.add_all(Topic::Environment, description.environment.as_ref());

        for (path, directory) in &description.directories {
            facts.add(Topic::Link, path, Value::from_option(directory.link.as_ref()), None);
            let mount_point = directory.mount.as_ref().map(|mount| &mount.point);
            for (topic, text) in [
                (Topic::Mount, mount_point),
                (Topic::Owner, directory.owner.as_ref()),
                (Topic::Mode, directory.mode.as_ref()),
            ] {
                if let Some(text) = text {
                    facts.add(topic, path, Value::Text(text.clone()), None);
                }
            }
        }

        if let Some(addresses) = &description.addresses {
            facts.add(Topic::Addresses, "addresses", Value::from_items(addresses), None);
        }
        for (name, address) in &description.peers {
            facts.add(Topic::PeerAddress, name, Value::from_option(*address), None);
        }

        for (setting, own) in &description.certificates {
            let file = Some(&own.path);
            facts.add(Topic::Issuer, setting, Value::Ca(own.issuer.clone()), file);
            facts.add(Topic::KeyUsages, setting, Value::from_items(&own.usages), file);
            facts.add(Topic::Names, setting, Value::from_items(&own.names), file);
            facts.add(Topic::Subject, setting, Value::Text(own.subject.clone()), file);
        }
        for (setting, trusted) in &description.trusted {
            facts.add(Topic::TrustedCas, setting, Value::from_items(&trusted.cas), Some(&trusted.path));
        }
        facts
    }

    fn add(&mut self, topic: Topic, name: &str, value: Value, file: Option<&String>) {
        self.known.insert((topic, name.to_owned()), Fact { value, file: file.cloned() });
    }

    fn add_all(&mut self, topic: Topic, values: Option<&Values>) {
        let Some(values) = values else { return };
        self.complete.insert(topic);
        for (name, sourced) in values {
            self.add(topic, name, sourced.value.clone().map_or(Value::Hidden, Value::Text), sourced.file.as_ref());
        }
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.known.keys()
    }

    /// `None`: it is unknown.
    pub(super) fn get(&self, key: &Key) -> Option<Fact> {
        let unset = || self.complete.contains(&key.0).then_some(Fact { value: Value::Unset, file: None });
        self.known.get(key).cloned().or_else(unset)
    }
}
