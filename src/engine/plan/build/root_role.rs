//! Refuses a plan that needs etcd's root role if the user lacks it. Otherwise the run would fail after its first change.

use serde_json::json;

use super::Builder;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::observed::{MemberHealth, MemberState, Symptom};
use crate::engine::plan::guarded::not_checked_text;
use crate::engine::plan::hosts::peek_data_dir;
use crate::engine::plan::request::Refusal;
use crate::engine::plan::types::{PlannedCall, PlannedStep};
use crate::engine::registry::build_action;
use crate::findings::login::{COMMON_NAME, HAS_ROOT_ROLE, ROOT_ROLE, grant_root_hint, login_hint};
use crate::op::{CallError, EtcdResponse, Fault, Query};
use crate::procedures::recovery::checks::content;
use crate::step::Invocation;
use crate::step::effects::Replacement;

/// Whether the etcd user has the root role in the running cluster.
enum Access<'a> {
    /// The user has the role, or nothing indicates that authentication is enabled.
    Granted,
    Denied(&'a CallError),
    Unknown(&'a str),
}

impl<'a> Builder<'a> {
    pub(super) fn check_root_role(&mut self) {
        if self.has_usage_error() {
            return;
        }

        // After a restore, the users and roles are those of the backup.
        let first_restore = self.steps.iter().position(restores_data).unwrap_or(self.steps.len());
        let (before, after) = self.steps.split_at(first_restore);
        let (purpose, is_restored) = match flatten_calls(before).find_map(|call| self.root_purpose(call)) {
            Some(purpose) => (purpose, false),
            None if self.restores_users(after) => ("verify the restored data".to_owned(), true),
            None => return,
        };

        let needed = format!("The root role is required to {purpose}.");
        let reason = match self.check_access(is_restored) {
            Access::Granted => return,
            // The backup may have the password that the running cluster rejects.
            Access::Denied(error) if is_restored && error.symptom == Some(Symptom::LoginRejected) => "the login failed",
            Access::Denied(error) => return self.refuse_user(error, &needed, is_restored),
            Access::Unknown(reason) => reason,
        };

        // etcd does not let the user root lose its role.
        if self.request.cluster.auth.user.as_deref() != Some("root") {
            let subject = format!("the role of {}", self.etcd_user());
            self.warn_once(format!("{} {needed}", not_checked_text(&subject, reason)));
        }
    }

    /// What the call needs the root role for, if anything.
    fn root_purpose(&self, call: &PlannedCall) -> Option<String> {
        if build_action(&call.action).is_ok_and(|action| action.needs_root_role(self.observed)) {
            return Some(call.describe.clone());
        }
        hash_checks(call).next().map(|_| "compare the members' hashes".to_owned())
    }

    /// Whether these steps verify a backup that has authentication enabled.
    fn restores_users(&self, steps: &[PlannedStep]) -> bool {
        let mut names = flatten_calls(steps).flat_map(hash_checks).filter_map(|check| check.with["backup"].as_str());
        names.any(|name| matches!(self.observations.backup(name), Ok(Some(backup)) if backup.manifest.content.auth))
    }

    /// `restores_users` is true if the plan restores a backup that has authentication enabled.
    fn check_access(&self, restores_users: bool) -> Access<'a> {
        let cluster = self.request.cluster;
        let has_password = cluster.auth.user.is_some();
        let has_credentials = has_password || cluster.tls.cert.is_some();

        // Without quorum, only the data directories that a recovery has read show whether authentication is enabled.
        let data_dirs = cluster.hosts.iter().filter_map(|host| peek_data_dir(self.observations, &host.name));
        let enabled_on_disk = data_dirs.map(|data_dir| data_dir.auth_enabled).max();
        let is_disabled_on_disk = !self.observed.quorum_verified && enabled_on_disk == Some(false);
        let reads_anonymously = !has_credentials && self.observed.read_revision.is_some();
        if reads_anonymously || is_disabled_on_disk {
            return if restores_users { Access::Unknown("the users come from the backup") } else { Access::Granted };
        }

        let may_be_enabled = restores_users || enabled_on_disk.unwrap_or(has_credentials);
        let unknown = |reason| if may_be_enabled { Access::Unknown(reason) } else { Access::Granted };
        let Some(member) = self.select_login_member(has_password) else {
            return unknown(if has_password { "a login needs quorum" } else { "no member responds" });
        };

        match self.observations.read::<EtcdResponse>(&Query::RootRole { endpoint: member.endpoint.clone() }) {
            Ok(_) => Access::Granted,
            Err(error) if error.fault == Fault::Auth && error.symptom != Some(Symptom::SshDenied) => {
                Access::Denied(error)
            }
            Err(error) => unknown(error.message.as_str()),
        }
    }

    /// The voter on which to test the role. Healthy voters come first, and then those that reported their status.
    fn select_login_member(&self, has_password: bool) -> Option<&'a MemberState> {
        let mut candidates = Vec::new();
        for state in &self.observed.members {
            let may_be_voter = state.member.as_ref().map_or(!self.observed.member_list_known, |member| !member.learner);
            // A password login is a Raft proposal. The common name of a certificate works without quorum.
            let needs_no_quorum = !has_password && state.standing == MemberHealth::Unhealthy;
            let can_respond = state.standing == MemberHealth::Healthy || state.denies_access() || needs_no_quorum;
            if may_be_voter && can_respond {
                candidates.push(state);
            }
        }

        candidates.into_iter().min_by_key(|state| (state.standing != MemberHealth::Healthy, state.raft_term.is_none()))
    }

    fn etcd_user(&self) -> String {
        match (&self.request.cluster.auth.user, &self.request.cluster.tls.cert) {
            (Some(user), _) => format!("the etcd user {user}"),
            (None, Some(_)) => "the client certificate's user".to_owned(),
            (None, None) => "an anonymous client".to_owned(),
        }
    }

    /// The operator can override the refusal of a restore, because the backup may grant other roles.
    fn refuse_user(&mut self, error: &CallError, needed: &str, is_restored: bool) {
        let saw = format!("Access is denied for {}: {}", self.etcd_user(), error.message);
        if is_restored && self.accept_guard(ROOT_ROLE, HAS_ROOT_ROLE, &saw) {
            return;
        }

        let cluster = self.request.cluster;
        let missing = error.missing_grant().filter(|_| !is_restored);
        let mut hint = login_hint();
        if let Some(missing) = missing {
            let member = self.select_login_member(cluster.auth.user.is_some());
            let user = cluster.auth.user.as_deref().unwrap_or(COMMON_NAME);
            hint = grant_root_hint(missing, user, cluster, member.and_then(|state| state.host.as_deref()));
        } else if self.request.name == "backup" {
            let offline = etcdops("backup").arg("--offline").placeholder("HOST");
            hint = hint.line(Hint::when("Without credentials, copy a data directory", offline));
        }

        let accept = is_restored.then(|| ROOT_ROLE.to_owned());
        let mut refusal = Refusal { hint: Some(hint), accept, ..Refusal::at("", format!("{needed} {saw}.")) };
        // Other checks fail too if etcd hides its status from this user.
        refusal.detail.causes_others = !is_restored;
        self.refusals.push(refusal);
    }
}

fn restores_data(step: &PlannedStep) -> bool {
    step.has_effect(|effects| effects.replacement() == Some(Replacement::Restore))
}

fn flatten_calls(steps: &[PlannedStep]) -> impl Iterator<Item = &PlannedCall> {
    steps.iter().flat_map(|step| &step.calls)
}

/// The conditions of a call that query the members' hashes.
pub(super) fn hash_checks(call: &PlannedCall) -> impl Iterator<Item = &Invocation> {
    let conditions = call.guard.iter().chain(&call.done_when).chain(&call.expect);
    conditions.filter(|check| check.name == content::KIND.name && check.with["equal_on"] != json!([]))
}
