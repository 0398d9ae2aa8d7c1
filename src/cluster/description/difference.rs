//! One fact in which a host differs, in words, and how to put it back.

use indexmap::IndexMap;
use jiff::Timestamp;
use serde::Serialize;

use super::{Topic, Value};
use crate::base::humanize::and_list;
use crate::base::quote::join;

/// A longer value is shown only in JSON and in the repair.
const LONGEST_SHOWN_VALUE: usize = 60;

/// What a host was compared with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reference {
    /// Its own description of that time.
    Earlier(Timestamp),
    Hosts(Vec<String>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    pub host: String,
    pub topic: Topic,
    /// The setting, directive, variable, path or peer.
    pub name: String,
    /// The value of the reference.
    pub old: Value,
    pub new: Value,
    /// The file that has the value, or that had it.
    pub file: Option<String>,
    #[serde(rename = "compared_with")]
    pub reference: Reference,
    /// It may explain a problem.
    #[serde(rename = "suspect")]
    pub is_suspect: bool,
    /// Otherwise etcd has been running since before the change, and notices it only at its next start.
    #[serde(rename = "in_effect")]
    pub is_in_effect: bool,
}

impl Reference {
    /// Completes `than on …`.
    fn describe(&self) -> String {
        match self {
            Self::Earlier(at) => at.strftime("%b %-d %H:%M UTC").to_string(),
            Self::Hosts(hosts) => and_list(hosts),
        }
    }

    fn verb(&self) -> &'static str {
        match self {
            Self::Earlier(_) => "was",
            Self::Hosts(_) => "is",
        }
    }
}

/// One paragraph for each difference. Hosts with the same difference share it.
pub fn summarize<'a>(differences: impl IntoIterator<Item = &'a Difference>) -> Vec<String> {
    let mut groups: IndexMap<String, (&Difference, Vec<&str>)> = IndexMap::new();
    for difference in differences {
        let (_, hosts) = groups.entry(difference.describe(&[])).or_insert((difference, Vec::new()));
        if !hosts.contains(&difference.host.as_str()) {
            hosts.push(&difference.host);
        }
    }

    groups.into_values().map(|(difference, hosts)| difference.describe(&hosts)).collect()
}

impl Difference {
    /// Whether etcd now looks for its data in another place.
    pub fn moves_data(&self) -> bool {
        matches!(self.topic, Topic::Link | Topic::Mount)
            || self.topic == Topic::Setting && matches!(self.name.as_str(), "data-dir" | "wal-dir")
    }

    /// The difference in one or two sentences, for hosts that all have it.
    pub fn describe(&self, hosts: &[&str]) -> String {
        let Self { name, old, new, .. } = self;
        let names = and_list(hosts);
        let reference = self.reference.describe();
        let was = self.reference.verb();
        let file = self.file.as_deref().unwrap_or_default();

        match self.topic {
            Topic::TrustedCas if self.is_suspect => {
                let trust = if hosts.len() == 1 { "trusts" } else { "trust" };
                let than = if matches!(self.reference, Reference::Earlier(_)) { "than on" } else { "than" };
                format!("{names} {trust} another CA {than} {reference} ({file}).")
            }
            Topic::Issuer => format!("On {names}, {file} is from another CA than on {reference}."),
            Topic::Mount if self.has_lost_mount() => {
                let not = if matches!(self.reference, Reference::Earlier(_)) { "no longer" } else { "not" };
                format!("On {names}, {old} is {not} a mount. It {was} one on {reference}.")
            }
            _ if let Some(lost) = self.list_lost_items() => {
                let holder = self.file.as_ref().map_or_else(|| "the host".to_owned(), Clone::clone);
                format!("On {names}, {holder} lacks {lost}, unlike on {reference}.")
            }
            Topic::PeerAddress if *new == Value::Unset => {
                format!("On {names}, {name} does not resolve. It {was} {old} on {reference}.")
            }
            _ if [old, new].iter().any(|value| value.to_string().len() > LONGEST_SHOWN_VALUE) => {
                format!("On {names}, {} is not the same as on {reference}{}.", self.name_subject(), self.locate())
            }
            _ => {
                format!("On {names}, {} is {new}{}. It {was} {old} on {reference}.", self.name_subject(), self.locate())
            }
        }
    }

    /// What to do on the host to get the value of the reference, as a clause.
    pub fn describe_repair(&self) -> String {
        let Self { name, old, new, .. } = self;
        let file = self.file.as_deref().unwrap_or("etcd's configuration");
        let reference = self.reference.describe();

        match (self.topic, old) {
            (Topic::Link, Value::Unset) => format!("replace the link to {new} with the directory {name}"),
            (Topic::Link, _) => format!("make {name} a link to {old}"),
            (Topic::Mount, _) if self.has_lost_mount() => format!("mount the data volume at {old}"),
            (Topic::Mount, _) => format!("unmount {new}"),
            (Topic::Version, _) => format!("install etcd {old}"),
            (Topic::TrustedCas, _) => format!("put the CA {} into {file}", self.list_lost_items().unwrap_or_default()),
            (Topic::Issuer, _) => format!("install a certificate from the CA {old} as {file}"),
            (Topic::KeyUsages | Topic::Names, _) => {
                format!("reissue {file} with {}", self.list_lost_items().unwrap_or_default())
            }
            (Topic::Subject, _) => format!("reissue {file} with the common name {old}"),
            (Topic::Addresses, _) => format!("add the address {}", self.list_lost_items().unwrap_or_default()),
            (Topic::PeerAddress, Value::Unset) => format!("remove the record of {name} from /etc/hosts or DNS"),
            (Topic::PeerAddress, _) => format!("make {name} resolve to {old} in /etc/hosts or DNS"),
            (Topic::Owner, _) => format!("run `{}`", join(["chown", "-R", &old.to_string(), &format!("{name}/")])),
            (Topic::Mode, _) => format!("run `{}`", join(["chmod", &old.to_string(), name])),
            (_, Value::Unset) => format!("remove {name} from {file}"),
            (_, Value::Hidden) => format!("set {name} in {file} as on {reference}"),
            _ => format!("set {name} to {old} in {file}"),
        }
    }

    fn name_subject(&self) -> String {
        let name = &self.name;
        let file = self.file.as_deref().unwrap_or_default();
        match self.topic {
            Topic::Version => "the version of etcd".to_owned(),
            Topic::Setting | Topic::Unit | Topic::Environment => name.clone(),
            Topic::Link => format!("the link target of {name}"),
            Topic::Mount => format!("the mount point of {name}"),
            Topic::Owner => format!("the owner of {name}"),
            Topic::Mode => format!("the mode of {name}"),
            Topic::Addresses => "the list of addresses".to_owned(),
            Topic::PeerAddress => format!("the address of {name}"),
            Topic::TrustedCas => format!("the list of CAs in {file}"),
            Topic::Issuer => format!("the CA of {file}"),
            Topic::KeyUsages => format!("the key usage of {file}"),
            Topic::Names => format!("the list of names in {file}"),
            Topic::Subject => format!("the common name of {file}"),
        }
    }

    /// The file in brackets, unless the subject names it.
    fn locate(&self) -> String {
        match (&self.file, self.topic) {
            (Some(file), Topic::Setting | Topic::Unit | Topic::Environment) => format!(" ({file})"),
            _ => String::new(),
        }
    }

    /// Whether the directory is now on a file system that is mounted nearer to the root.
    fn has_lost_mount(&self) -> bool {
        self.old.to_string().len() > self.new.to_string().len()
    }

    fn list_lost_items(&self) -> Option<String> {
        let (Value::Set(old), Value::Set(new)) = (&self.old, &self.new) else { return None };
        let lost: Vec<&String> = old.difference(new).collect();
        (!lost.is_empty()).then(|| and_list(&lost))
    }
}
