//! The v2 data that other members have, and the member that is read and backed up does not.
//!
//! The stores can differ. For example, a restart renames the keys whose names are not UTF-8 on one member only.

use std::collections::BTreeSet;

use super::gate::list_other_members;
use super::v2_compare::explain_error;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::observed::Observed;
use crate::etcd_files::wal::V2Name;
use crate::op::v2::{NameSample, READ_TIMEOUT, V2Content, V2Member, build_request, is_not_found};
use crate::op::{Observations, Query};
use crate::step::NotDone;

/// What a deletion removes besides the data of the member that is read.
#[derive(Default)]
pub(super) struct OtherMembers {
    /// The top-level names, users and roles that only other members have.
    names: BTreeSet<V2Name>,
    holders: Vec<String>,
    /// The members whose hidden keys are unknown.
    without_disk: Vec<String>,
}

impl OtherMembers {
    /// Compares each member with `own`, the content on `host`. Refuses names that cannot be deleted.
    pub(super) fn compare(
        observed: &Observed,
        observations: &Observations,
        host: &str,
        own: &V2Content,
    ) -> Result<Self, NotDone> {
        let members = list_other_members(observed, host);
        let read =
            |member: &V2Member| observations.read::<V2Content>(&Query::V2Content(member.to_sources(READ_TIMEOUT)));
        let contents: Vec<_> = members.iter().map(read).collect();
        let own: BTreeSet<V2Name> = own.names().map(V2Name::to_listed).collect();

        let mut others = Self::default();
        let mut to_restart = Vec::new();
        for (member, content) in members.iter().zip(contents) {
            let content = content.map_err(explain_error)?;
            if let Some(error) = content.read_error() {
                return Err(error.into());
            }
            if has_unaddressable_name(member, content, observations)? {
                to_restart.push(member.label());
            }
            others.add(member, content, &own);
        }

        if to_restart.is_empty() {
            return Ok(others);
        }
        Err(NotDone::Refused {
            reason: format!(
                "cannot delete v2 keys whose names are not UTF-8 on {}\nThe v2 API does not show their real names.",
                and_list(&to_restart)
            ),
            hint: Hint::when("a restart gives them the names that the API shows", etcdops("restart").args(to_restart)),
        })
    }

    fn add(&mut self, member: &V2Member, content: &V2Content, own: &BTreeSet<V2Name>) {
        let extra: Vec<V2Name> = content.names().map(V2Name::to_listed).filter(|name| !own.contains(name)).collect();
        if !extra.is_empty() {
            self.holders.push(member.label().to_owned());
            self.names.extend(extra);
        }
        if member.host.is_none() || content.disk_error.is_some() {
            self.without_disk.push(member.label().to_owned());
        }
    }

    /// Such as `/app on etcd-2 and etcd-3`. `None`: they have no other data.
    pub(super) fn describe(&self) -> Option<String> {
        let names: NameSample = self.names.iter().collect();
        (names.count > 0).then(|| format!("{names} on {}", and_list(&self.holders)))
    }

    pub(super) fn list_warnings(&self, host: &str) -> Vec<String> {
        let mut warnings = Vec::new();
        if let Some(extra) = self.describe() {
            warnings.push(format!("The backup of {host} lacks {extra}. To back up another member, add --host HOST."));
        }
        if !self.without_disk.is_empty() {
            let members = and_list(&self.without_disk);
            warnings.push(format!("Hidden keys were not checked on {members}, because the disk cannot be read."));
        }
        warnings
    }
}

/// Whether the member lists a name under which it has no key, and its WAL no longer has the real name.
fn has_unaddressable_name(
    member: &V2Member,
    content: &V2Content,
    observations: &Observations,
) -> Result<bool, NotDone> {
    let is_in_wal =
        |listed: &V2Name| content.disk.names.iter().any(|name| name != listed && name.to_listed() == *listed);
    let doubtful = content.served.iter().filter(|name| name.has_replaced_bytes() && !is_in_wal(name));
    let responses: Vec<_> = doubtful.map(|name| observations.http(build_request(&member.endpoint, name))).collect();

    for response in responses {
        if is_not_found(response.map_err(explain_error)?) {
            return Ok(true);
        }
    }
    Ok(false)
}
