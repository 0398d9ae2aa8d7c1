//! Checks a plan against the table of etcd versions, so that no run stops halfway at a limit that was known before.

use std::collections::BTreeSet;

use super::Builder;
use super::root_role::hash_checks;
use crate::base::hint::{Hint, etcdops, same_command};
use crate::cluster::version::Version;
use crate::cluster::version::table::{IS_TESTED, Support, UNTESTED_VERSION};
use crate::engine::plan::request::Refusal;
use crate::step::effects::SettingsEffect;

impl Builder<'_> {
    pub(super) fn check_versions(&mut self) {
        if self.has_usage_error() || self.changing_calls().next().is_none() {
            return;
        }

        self.check_leadership_transfer();
        self.check_hash_support();
        self.check_untested_versions();
    }

    /// `leader.move` does nothing if the leader cannot transfer leadership.
    fn check_leadership_transfer(&mut self) {
        let Some(version) = self.observed.leader_version_without_transfer() else { return };
        let moves = self.changing_calls().filter(|call| call.effects().former_leader().is_some()).count();

        if moves == self.changing_calls().count() {
            let reason = format!("etcd {version} cannot transfer leadership on request");
            let hint = Hint::when("to get this feature", etcdops("upgrade").args(["--to", "3.3"]));
            self.refusals.push(Refusal { hint: Some(hint), ..Refusal::at("", reason) });
        } else if moves > 0 {
            self.warn_once(format!("Leadership is not moved first on etcd {version}. Clients may see an election."));
        }
    }

    /// A plan that verifies its result with hashes would fail only after it has replaced the data.
    fn check_hash_support(&mut self) {
        if self.planned_calls().all(|call| hash_checks(call).next().is_none()) {
            return;
        }
        // A recovery starts the installed binaries, whichever version runs now.
        let installed = self.list_installed_versions();
        let versions = if installed.is_empty() { self.list_running_versions() } else { installed };
        let Some(version) = versions.into_iter().find(|version| !version.can_hash_keys()) else { return };

        let reason = format!("etcd {version} cannot hash its data, so the result could not be verified");
        let hint = if self.is_recovery {
            Hint::repair("install etcd 3.3 on the hosts").and_run(same_command())
        } else {
            etcdops("upgrade").args(["--to", "3.3"]).into()
        };
        self.refusals.push(Refusal { hint: Some(hint), ..Refusal::at("", reason) });
    }

    fn check_untested_versions(&mut self) {
        if self.only_backs_up() {
            return;
        }

        let mut versions = self.list_running_versions();
        versions.extend(self.list_installed_versions());
        for call in self.planned_calls() {
            if let Some(SettingsEffect::InstallsVersion(Some(version))) = call.effects().settings {
                versions.insert(version);
            }
        }
        let Some(version) = versions.into_iter().rfind(|version| version.support() == Support::Untested) else {
            return;
        };

        let reason = format!("this release of etcdops was not tested with etcd {}.{}", version.major, version.minor);
        if self.accept_guard(UNTESTED_VERSION, IS_TESTED, &reason) {
            return;
        }
        self.refusals.push(Refusal { accept: Some(UNTESTED_VERSION.to_owned()), ..Refusal::at("", reason) });
    }

    /// Whether the plan changes nothing but the backup store. An offline backup also stops a member for a while.
    fn only_backs_up(&self) -> bool {
        if self.changing_calls().all(|call| call.effects().is_confined_to_backup_store()) {
            return true;
        }
        self.planned_calls().any(|call| call.effects().takes_backup())
            && self.changing_calls().all(|call| call.effects().preserves_cluster())
    }

    fn list_running_versions(&self) -> BTreeSet<Version> {
        self.observed.members.iter().filter(|state| state.member.is_some()).filter_map(|state| state.version).collect()
    }

    /// The versions on the hosts of the plan. A host that could not be inspected is refused by another check.
    fn list_installed_versions(&self) -> BTreeSet<Version> {
        self.hosts().iter().filter_map(|host| self.peek_service(host)?.software.version).collect()
    }
}
