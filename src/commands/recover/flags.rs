//! Translates the flags of `recover` into a method and into runbook parameters.

use serde_json::json;

use super::RecoverArgs;
use crate::base::hint::{Command, Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::old_data_place::OldDataPlace;
use crate::procedures::recovery::method::{Flag, Method};
use crate::procedures::recovery::source::RestoreSource;
use crate::procedures::recovery::steps::leases::Revoke;
use crate::procedures::recovery::steps::options::RecoveryOptions;
use crate::session::Failure;
use crate::session::act::non_empty_parameters;
use crate::session::advice::refusal::check_hosts;
use crate::session::input::act_options::Parameters;

impl RecoverArgs {
    /// The selected method. A flag that it would ignore is an error.
    pub(super) fn method(&self) -> Result<Method, Failure> {
        let method = self.selected_method();
        match self.flags().find(|flag| !method.accepts(*flag)) {
            Some(flag) => Err(refuse_ignored_flag(flag)),
            None => Ok(method),
        }
    }

    fn selected_method(&self) -> Method {
        // A flag without its optional value is parsed as an empty string.
        let named = |host: &String| Some(host.clone()).filter(|host| !host.is_empty());

        if self.full {
            Method::Full
        } else if self.start {
            Method::Start
        } else if let Some(hosts) = &self.put_back {
            Method::PutBack { hosts: hosts.clone(), of_cluster: self.of_cluster }
        } else if let Some(host) = &self.from_survivor {
            if self.then_restore { Method::SurvivorThenRestore(named(host)) } else { Method::Survivor(named(host)) }
        } else if let Some(source) = &self.from_backup {
            Method::Backup(RestoreSource::parse(source))
        } else if let Some(host) = &self.from_copy {
            Method::DataDir(named(host))
        } else if let Some(hosts) = &self.salvage {
            Method::Salvage(hosts.clone())
        } else {
            Method::Guided
        }
    }

    /// Refuses hosts that the inventory lacks, and a host that is both abandoned and used.
    pub(super) fn check_named_hosts(&self, cluster: &ClusterConfig) -> Result<(), Failure> {
        if let Some(OldDataPlace::Host { host, .. }) = &self.old_data_to {
            check_hosts(Flag::OldDataTo.name(), std::slice::from_ref(host), cluster)?;
        }
        check_hosts(Flag::Without.name(), &self.without, cluster)?;

        let survivor = self.from_survivor.as_slice();
        let conflicting =
            [("--dead", &self.act.dead[..]), ("--hosts", &self.members), ("--force-new-cluster", survivor)];
        for (flag, hosts) in conflicting {
            if let Some(host) = hosts.iter().find(|host| self.without.contains(host)) {
                return Err(Failure::usage(format!("{host} cannot be in both --without and {flag}"))
                    .hint(format!("remove {host} from one of these flags")));
            }
        }
        Ok(())
    }

    /// The given flags that modify a method.
    pub(super) fn flags(&self) -> impl Iterator<Item = Flag> {
        let all = [
            (Flag::Revision, self.revision.is_some()),
            (Flag::At, self.at.is_some()),
            (Flag::Logical, self.logical),
            (Flag::Members, !self.members.is_empty()),
            (Flag::Without, !self.without.is_empty()),
            (Flag::HostMap, !self.host_map.is_empty()),
            (Flag::OldDataTo, self.old_data_to.is_some()),
            (Flag::Upload, self.upload.is_some()),
            (Flag::BumpRevision, self.bump_revision.is_some()),
            (Flag::NoBumpRevision, self.no_bump_revision),
            (Flag::DisableAuth, self.disable_auth),
            (Flag::NewCa, self.new_ca),
            (Flag::ThenRestore, self.then_restore),
            (Flag::RevokeLeases, self.revoke_leases),
            (Flag::KeepLeases, self.keep_leases),
        ];
        all.into_iter().filter_map(|(flag, is_given)| is_given.then_some(flag))
    }

    /// The flags that a command must repeat to continue a recovery of several runs. `hosts` are those that it restores.
    pub(super) fn repeated_flags(&self, hosts: &[String]) -> Vec<String> {
        let mut argv = Vec::new();
        let mut add = |flag: &str, value: Option<String>| {
            argv.push(flag.to_owned());
            argv.extend(value);
        };

        if !hosts.is_empty() {
            add(Flag::Members.name(), Some(hosts.join(",")));
        }

        for flag in self.flags() {
            match flag {
                Flag::Revision | Flag::At | Flag::Members | Flag::HostMap | Flag::ThenRestore => {}
                Flag::Without => add(flag.name(), Some(self.without.join(","))),
                Flag::OldDataTo => add(flag.name(), self.old_data_to.as_ref().map(OldDataPlace::to_string)),
                Flag::Upload => add(flag.name(), self.upload.clone()),
                Flag::BumpRevision => {
                    add(flag.name(), self.bump_revision.filter(|by| *by > 0).map(|by| by.to_string()));
                }
                _ => add(flag.name(), None),
            }
        }

        for (flag, values) in [("--dead", &self.act.dead), ("--accept", &self.act.accept)] {
            for value in values {
                add(flag, Some(value.clone()));
            }
        }

        argv
    }

    /// This `--full` or `--from-backup` command, for a hint that adds a flag. The menu becomes `--from-backup`.
    pub(super) fn to_restore_command(&self) -> Command {
        let source = self.from_backup.iter().filter(|source| !source.is_empty());
        let mut command = etcdops("recover").arg(if self.full { "--full" } else { "--from-backup" }).args(source);

        if let Some(revision) = self.revision {
            command = command.arg(Flag::Revision.name()).arg(revision);
        }
        if let Some(at) = &self.at {
            command = command.arg(Flag::At.name()).arg(at.timestamp());
        }
        for moved in &self.host_map {
            command = command.arg(Flag::HostMap.name()).arg(moved);
        }
        command = command.args(self.repeated_flags(&self.members));

        if let Some(file) = &self.act.plan_out {
            command = command.arg("--plan-out").arg(file.display());
        }
        for (flag, is_given) in [
            ("--write-inventory", self.write_inventory),
            ("--plan", self.act.plan),
            ("--manual", self.act.manual),
            ("--yes", self.act.yes),
        ] {
            if is_given {
                command = command.arg(flag);
            }
        }
        command
    }

    /// The hosts of the new cluster, by `--hosts` or `--host-map`, or else `usual`. Empty: the runbook chooses.
    pub(super) fn hosts(&self, cluster: &ClusterConfig, usual: &[String]) -> Result<Vec<String>, Failure> {
        let dead = &self.act.dead;
        if let Some(host) = self.members.iter().find(|host| dead.contains(host)) {
            return Err(Failure::usage(format!("{host} cannot be in both --hosts and --dead")));
        }

        let mut hosts = match (self.members.as_slice(), self.host_map.as_slice()) {
            ([], []) => usual.to_vec(),
            ([], moves) => mapped_hosts(cluster, usual, moves)?,
            (members, _) => members.to_vec(),
        };
        hosts.retain(|host| !dead.contains(host) && !self.without.contains(host));
        Ok(hosts)
    }

    /// The parameters of `recover-from-backup`, except for the backup.
    pub(super) fn restore_parameters(&self, hosts: &[String]) -> Parameters {
        let mut parameters = self.shared_parameters();
        if !hosts.is_empty() {
            parameters.extend(non_empty_parameters([("members", json!(hosts.join(",")))]));
        }
        parameters
    }

    /// The parameters of `recover-from-v2-backup`, which restores one host and lets the others join it.
    pub(super) fn v2_parameters(&self) -> Result<Parameters, Failure> {
        if self.disable_auth {
            return Err(Failure::usage("cannot disable authentication in a backup with v2 data").hint(
                Hint::when("to restore only the v3 data", etcdops("backups extract").placeholder("NAME"))
                    + ", then name the new backup",
            ));
        }

        let is_unsupported =
            |flag| matches!(flag, Flag::BumpRevision | Flag::HostMap | Flag::OldDataTo | Flag::Without);
        if self.flags().any(is_unsupported) || self.members.len() > 1 || self.upload.as_deref() == Some("each") {
            return Err(Failure::usage(
                "unsupported flag: a backup with v2 data is restored on one host, and the others join it",
            )
            .hint(
                "omit --host-map, --without, --upload, --bump-revision and --old-data-to, and name at most one host with --hosts",
            ));
        }

        Ok(non_empty_parameters([("host", json!(self.members.first())), ("options", json!(self.to_options()))]))
    }

    /// The parameters that the methods share. A flag that is not given is left out, because not every runbook has its
    /// parameter.
    pub(super) fn shared_parameters(&self) -> Parameters {
        non_empty_parameters([
            ("options", json!(self.to_options())),
            ("without", json!(self.without)),
            ("upload", json!(self.upload)),
        ])
    }

    pub(super) fn to_options(&self) -> RecoveryOptions {
        let raise = match self.bump_revision {
            None if self.no_bump_revision => Some(false),
            // `--bump-revision` without a value.
            Some(0) => Some(true),
            None | Some(_) => None,
        };

        let leases = if self.revoke_leases {
            Revoke::All
        } else if self.keep_leases {
            Revoke::None
        } else {
            Revoke::Locks
        };

        RecoveryOptions {
            bump: self.bump_revision.unwrap_or_default(),
            raise,
            leases,
            old_data_to: self.old_data_to.clone().unwrap_or_default(),
        }
    }
}

/// The error for a flag that the selected method does not accept.
fn refuse_ignored_flag(flag: Flag) -> Failure {
    let needed = match flag.needs().as_slice() {
        [others @ .., last] if !others.is_empty() => format!("{} or {last}", others.join(", ")),
        one => one.concat(),
    };
    let hint = match flag {
        Flag::DisableAuth => Hint::when("to keep all data", etcdops("recover").args(["--from-copy", "--disable-auth"])),
        _ => Hint::when("list the methods with", etcdops("recover").arg("--plan")),
    };
    Failure::usage(format!("{} needs {needed}", flag.name())).hint(hint)
}

/// One value of `--host-map`.
struct HostMove<'a> {
    old: &'a str,
    new: &'a str,
}

impl<'a> HostMove<'a> {
    fn parse(text: &'a str, cluster: &ClusterConfig) -> Result<Self, Failure> {
        let pair = text.split_once('=').filter(|(old, new)| !old.is_empty() && !new.is_empty());
        let (old, new) = pair.ok_or_else(|| Failure::usage(format!("invalid --host-map {text}: expected OLD=NEW")))?;

        for host in [old, new] {
            if cluster.host(host).is_none() {
                return Err(Failure::usage(format!("--host-map {text}: the inventory has no host {host}"))
                    .hint(etcdops("config show")));
            }
        }
        Ok(Self { old, new })
    }
}

/// The hosts in `usual`, or else all of the inventory, with NEW instead of each OLD.
fn mapped_hosts(cluster: &ClusterConfig, usual: &[String], host_map: &[String]) -> Result<Vec<String>, Failure> {
    let moves: Vec<HostMove<'_>> =
        host_map.iter().map(|text| HostMove::parse(text, cluster)).collect::<Result<_, _>>()?;

    let mut hosts = Vec::new();
    for name in cluster.hosts.iter().map(|host| &host.name) {
        let is_usual = usual.is_empty() || usual.contains(name);
        let is_target = moves.iter().any(|moved| moved.new == name);
        if let Some(moved) = moves.iter().find(|moved| moved.old == name) {
            hosts.push(moved.new.to_owned());
        } else if is_usual && !is_target {
            hosts.push(name.clone());
        }
    }
    Ok(hosts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::host::Host;

    #[test]
    fn a_flag_that_the_method_would_ignore_is_an_error() {
        let members = RecoverArgs { members: vec!["a".to_owned()], ..RecoverArgs::default() };
        assert_eq!(
            RecoverArgs { from_copy: Some(String::new()), ..members.clone() }.method(),
            Ok(Method::DataDir(None))
        );
        for args in [RecoverArgs { start: true, ..members.clone() }, RecoverArgs { full: true, ..members }] {
            let error = args.method().unwrap_err().message;
            assert_eq!(error, "--hosts needs --from-backup, --from-copy, --salvage or --force-new-cluster");
        }
    }

    #[test]
    fn a_new_ca_needs_a_method_that_restores_a_backup() {
        let args = RecoverArgs { new_ca: true, ..RecoverArgs::default() };
        assert_eq!(args.method().unwrap_err().message, "--new-ca needs --from-backup or --full");
    }

    #[test]
    fn a_repeated_restore_keeps_its_flags() {
        let mut args = RecoverArgs { from_backup: Some("nightly".to_owned()), ..RecoverArgs::default() };
        args.host_map = vec!["a=b".to_owned()];
        args.act.dead = vec!["a".to_owned()];
        args.act.yes = true;

        let command = args.to_restore_command().to_string();
        assert_eq!(command, "etcdops recover --from-backup nightly --host-map a=b --dead a --yes");
    }

    #[test]
    fn a_host_map_applies_to_the_hosts_that_would_be_restored() {
        let cluster = ClusterConfig { hosts: ["a", "b", "c", "d"].map(Host::named).into(), ..ClusterConfig::default() };
        let args = RecoverArgs { host_map: vec!["b=d".to_owned()], ..RecoverArgs::default() };
        assert_eq!(args.hosts(&cluster, &["a".to_owned(), "b".to_owned()]).unwrap(), ["a", "d"]);
        assert_eq!(args.hosts(&cluster, &[]).unwrap(), ["a", "d", "c"]);
    }
}
