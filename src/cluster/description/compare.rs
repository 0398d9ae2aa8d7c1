//! Compares the description of a host with its own earlier one, or with those of other hosts.

use std::collections::BTreeSet;

use super::facts::{Fact, Facts, Key, Topic};
use super::{Difference, HostDescription, Reference};

pub fn compare_with_earlier(host: &str, now: &HostDescription, earlier: &HostDescription) -> Vec<Difference> {
    compare(host, now, &[earlier], &Reference::Earlier(earlier.at), |_| 1)
}

/// Only a value that all `others` agree on is compared.
pub fn compare_with_hosts(host: &str, now: &HostDescription, others: &[(&str, &HostDescription)]) -> Vec<Difference> {
    let (names, descriptions): (Vec<String>, Vec<&HostDescription>) =
        others.iter().map(|(name, description)| ((*name).to_owned(), *description)).unzip();

    // It takes two hosts to show that a value is not meant to be each host's own.
    let witnesses = |key: &Key| if may_be_own(key) { 2 } else { 1 };
    compare(host, now, &descriptions, &Reference::Hosts(names), witnesses)
}

/// `witnesses`: how many of the references must know a fact.
fn compare(
    host: &str,
    now: &HostDescription,
    references: &[&HostDescription],
    reference: &Reference,
    witnesses: impl Fn(&Key) -> usize,
) -> Vec<Difference> {
    let now = Facts::of(now);
    let references: Vec<Facts> = references.iter().copied().map(Facts::of).collect();
    let keys: BTreeSet<&Key> = references.iter().flat_map(Facts::keys).chain(now.keys()).collect();

    let mut differences = Vec::new();
    for key in keys.into_iter().filter(|key| !is_only_for_bootstrap(key)) {
        let known: Vec<Fact> = references.iter().filter_map(|facts| facts.get(key)).collect();
        let (Some(old), Some(new)) = (known.first(), now.get(key)) else { continue };

        let is_agreed = known.len() >= witnesses(key) && known.iter().all(|fact| fact.value.matches(&old.value));
        if !is_agreed || new.value.matches(&old.value) {
            continue;
        }

        differences.push(Difference {
            host: host.to_owned(),
            topic: key.0,
            name: key.1.clone(),
            is_suspect: !new.value.extends(&old.value),
            is_in_effect: true,
            old: old.value.clone(),
            new: new.value,
            file: new.file.or_else(|| old.file.clone()),
            reference: reference.clone(),
        });
    }
    differences
}

/// These settings record how a member once joined, and etcd ignores them as soon as it has data.
fn is_only_for_bootstrap((topic, name): &Key) -> bool {
    *topic == Topic::Setting && (name.starts_with("initial-cluster") || name.starts_with("discovery"))
}

/// Whether hosts may have values of their own by design.
fn may_be_own((topic, name): &Key) -> bool {
    match topic {
        Topic::Setting => {
            ["name", "-urls", "-file", "-dir", "-outputs", "-id"].iter().any(|end| name.ends_with(end))
                || name == "auth-token"
        }
        Topic::Version | Topic::TrustedCas | Topic::Issuer | Topic::KeyUsages | Topic::Owner => false,
        _ => true,
    }
}
