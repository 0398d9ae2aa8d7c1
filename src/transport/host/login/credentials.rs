//! The answers that may be used again. They exist only in memory.

use std::collections::HashMap;

use crate::base::secret::Secret;

/// What a reusable answer unlocks. A one-time code has no variant, so it cannot be stored.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::transport::host) enum Credential {
    Passphrase {
        key_file: String,
    },
    SshPassword {
        user: String,
    },
    /// A jump host may belong to another team, so it never shares a password with the hosts behind it.
    JumpPassword {
        account: String,
    },
    SudoPassword,
}

#[derive(Default)]
pub(super) struct Credentials(HashMap<Credential, Known>);

#[derive(Default)]
struct Known {
    /// The answer to try on a host that has not accepted one yet.
    shared: Option<Secret<String>>,
    accepted_by: HashMap<String, Secret<String>>,
    /// Another guess would only add a failed attempt on each host.
    differs_between_hosts: bool,
}

impl Credentials {
    /// Has no effect once anything is known about the credential.
    pub(super) fn offer(&mut self, credential: Credential, answer: Secret<String>) {
        self.0.entry(credential).or_insert_with(|| Known { shared: Some(answer), ..Known::default() });
    }

    pub(super) fn was_given(&self, credential: &Credential) -> bool {
        self.0.contains_key(credential)
    }

    pub(super) fn is_accepted_by(&self, credential: &Credential, host: &str) -> bool {
        self.0.get(credential).is_some_and(|known| known.accepted_by.contains_key(host))
    }

    pub(super) fn find(&self, credential: &Credential, host: &str) -> Option<Secret<String>> {
        let known = self.0.get(credential)?;
        known.accepted_by.get(host).or(known.shared.as_ref()).cloned()
    }

    pub(super) fn accept(&mut self, credential: Credential, host: &str, answer: Secret<String>) {
        let known = self.0.entry(credential).or_default();
        if known.accepted_by.get(host) == Some(&answer) {
            return;
        }

        known.differs_between_hosts |= known.accepted_by.values().any(|other| *other != answer);
        known.shared = (!known.differs_between_hosts).then(|| answer.clone());
        known.accepted_by.insert(host.to_owned(), answer);
    }

    pub(super) fn reject(&mut self, credential: Credential, host: &str, answer: &Secret<String>) {
        let known = self.0.entry(credential).or_default();
        known.shared.take_if(|shared| shared == answer);

        // The password has changed, probably in a directory service that counts the failures of all hosts.
        if known.accepted_by.get(host) == Some(answer) {
            known.accepted_by.retain(|_, accepted| accepted != answer);
        }
    }
}
