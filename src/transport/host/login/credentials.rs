//! The answers that may be used again. They exist only in memory.

use std::collections::HashMap;

use crate::base::secret::Secret;
use crate::transport::host::ssh::SshTarget;

/// What a reusable answer unlocks. A one-time code has no variant, so it cannot be stored.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::transport::host) enum Credential {
    Passphrase {
        key_file: String,
    },
    /// A password is tried only on the hosts of the cluster for which it was given.
    SshPassword {
        cluster: String,
        user: String,
    },
    /// A jump host may belong to another team, so it never shares a password with the hosts behind it.
    JumpPassword {
        account: String,
    },
    SudoPassword {
        cluster: String,
    },
}

#[derive(Default)]
pub(super) struct Credentials(HashMap<Credential, KnownAnswers>);

#[derive(Default)]
struct KnownAnswers {
    /// The answer to try on a host that has not accepted one yet.
    shared: Option<Secret<String>>,
    accepted_by: HashMap<SshTarget, Secret<String>>,
    /// Another guess would only add a failed attempt on each host.
    differs_between_hosts: bool,
    /// A host has rejected what it had accepted. The password has changed, or it contains a code.
    is_single_use: bool,
}

impl Credentials {
    /// Has no effect once anything is known about the credential.
    pub(super) fn offer(&mut self, credential: Credential, answer: Secret<String>) {
        self.0.entry(credential).or_insert_with(|| KnownAnswers { shared: Some(answer), ..KnownAnswers::default() });
    }

    pub(super) fn was_given(&self, credential: &Credential) -> bool {
        self.0.contains_key(credential)
    }

    pub(super) fn is_accepted_by(&self, credential: &Credential, host: &SshTarget) -> bool {
        self.0.get(credential).is_some_and(|known| known.accepted_by.contains_key(host))
    }

    pub(super) fn find(&self, credential: &Credential, host: &SshTarget) -> Option<Secret<String>> {
        let known = self.0.get(credential)?;
        known.accepted_by.get(host).or(known.shared.as_ref()).cloned()
    }

    pub(super) fn accept(&mut self, credential: Credential, host: &SshTarget, answer: Secret<String>) {
        let known = self.0.entry(credential).or_default();
        if known.is_single_use || known.accepted_by.get(host) == Some(&answer) {
            return;
        }

        known.differs_between_hosts |= known.accepted_by.values().any(|other| *other != answer);
        known.shared = (!known.differs_between_hosts).then(|| answer.clone());
        known.accepted_by.insert(host.clone(), answer);
    }

    pub(super) fn reject(&mut self, credential: Credential, host: &SshTarget, answer: &Secret<String>) {
        let known = self.0.entry(credential).or_default();
        known.shared.take_if(|shared| shared == answer);

        if known.accepted_by.get(host) == Some(answer) {
            *known = KnownAnswers { is_single_use: true, ..KnownAnswers::default() };
        }
    }

    /// After a login with an unknown result, an answer is used again only if some host has accepted it.
    pub(super) fn withdraw_if_unconfirmed(&mut self, credential: Credential, answer: &Secret<String>) {
        let known = self.0.entry(credential).or_default();
        if !known.accepted_by.values().any(|accepted| accepted == answer) {
            known.shared.take_if(|shared| shared == answer);
        }
    }

    pub(super) fn is_single_use(&self, credential: &Credential) -> bool {
        self.0.get(credential).is_some_and(|known| known.is_single_use)
    }
}
