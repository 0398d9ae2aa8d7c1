//! Problems that follow from the members' versions.

use super::name;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::observed::MemberState;
use crate::cluster::version::Version;
use crate::cluster::version::table::{Support, UNTESTED_VERSION, describe_etcd_2_limit, describe_etcd_2_upgrade};
use crate::findings::problem::{Code, Problem, notice, warning};
use crate::observe::Evidence;

pub(super) fn versions(evidence: &Evidence) -> Option<Problem> {
    let members = &evidence.observed.members;
    let mut versions: Vec<Version> = members.iter().filter_map(|state| state.version).collect();
    versions.sort_unstable();
    versions.dedup();
    let upgrade = etcdops("upgrade").args(["--to", &versions.last()?.to_string()]);

    if let Some(target) = evidence.observed.downgrade_to {
        let to = format!("{}.{}", target.major, target.minor);
        // It explains the different versions.
        return Some(warning(
            Code::DowngradeInProgress,
            format!("A downgrade to {to} is in progress."),
            Hint::when("To finish it", etcdops("downgrade").args(["--to", &to]))
                .otherwise(Hint::when("To stay on the newer version", upgrade)),
        ));
    }

    if versions.len() == 1 {
        return None;
    }
    let all: Vec<String> = versions.iter().map(ToString::to_string).collect();
    Some(warning(
        Code::VersionsDiffer,
        format!("The members run different versions: {}.", all.join(", ")),
        Hint::when("To finish the upgrade", upgrade),
    ))
}

/// The oldest version among the members that etcdops does not fully support.
pub(super) fn limited_support(evidence: &Evidence) -> Option<Problem> {
    let members = evidence.observed.members.iter().filter(|state| state.member.is_some());
    let version =
        members.filter_map(|state| state.version).filter(|version| version.support() != Support::Full).min()?;

    let (text, hint) = match version.support() {
        Support::Full => return None,
        Support::HttpOnly => (describe_etcd_2_limit(version), describe_etcd_2_upgrade(version)),
        Support::Limited => (
            format!("etcd {version} cannot move leadership or hash its data, so some commands refuse it."),
            etcdops("upgrade").args(["--to", "3.5"]).into(),
        ),
        Support::Untested => (
            format!("This release of etcdops was not tested with etcd {version}."),
            Hint::text(format!("Changes other than backups need --accept {UNTESTED_VERSION}.")),
        ),
    };
    Some(notice(Code::VersionLimited, text, hint))
}

/// Versions that leave removed members in the v3 store, which 3.6 reads.
pub(super) fn stale_store(evidence: &Evidence) -> Option<Problem> {
    let members = evidence.observed.members.iter().filter(|state| state.member.is_some());
    let affected: Vec<(&MemberState, Version)> =
        members.filter_map(|state| Some((state, state.version.filter(|version| version.keeps_zombies())?))).collect();
    let (_, lowest) = affected.iter().min_by_key(|(_, version)| *version)?;
    let names: Vec<String> = affected.iter().map(|(state, _)| name(state)).collect();
    let forgets = affected.iter().any(|(_, version)| version.forgets_promotions());
    let also = if forgets { ", and promoted members can become learners again" } else { "" };
    Some(notice(
        Code::StaleMemberStore,
        format!(
            "etcd {lowest} on {} is not safe to upgrade directly to 3.6. Removed members can reappear{also}. The running cluster is not affected.",
            and_list(&names)
        ),
        Hint::text("`") + etcdops("upgrade") + "` avoids this by installing 3.5.32 or newer first.",
    ))
}
