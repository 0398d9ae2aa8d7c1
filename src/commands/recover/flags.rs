//! Translates the flags of `recover` into a method and into runbook parameters.

use serde_json::json;

use super::RecoverArgs;
use crate::cluster::host::ClusterConfig;
use crate::procedures::recovery::method::{Flag, Method};
use crate::procedures::recovery::source::RestoreSource;
use crate::session::Failure;
use crate::session::act::non_empty_parameters;
use crate::session::act_options::Parameters;
use crate::session::refusal::check_hosts;

impl RecoverArgs {
    /// The selected method. A flag that it would ignore is an error.
    pub(super) fn method(&self) -> Result<Method, Failure> {
        let named = |host: &String| Some(host.clone()).filter(|host| !host.is_empty());
        let survivor = if self.then_restore { Method::SurvivorThenRestore } else { Method::Survivor };
        let selected = [
            self.full.then_some(Method::Full),
            self.start.then_some(Method::Start),
            self.put_back.clone().map(|hosts| Method::PutBack { hosts, of_cluster: None }),
            self.from_survivor.as_ref().map(named).map(survivor),
            self.from_backup.as_deref().map(RestoreSource::parse).map(Method::Backup),
            self.from_copy.as_ref().map(named).map(Method::DataDir),
            self.salvage.clone().map(Method::Salvage),
        ];
        let method = selected.into_iter().flatten().next().unwrap_or(Method::Guided);
        let Some(flag) = self.flags().find(|flag| !method.accepts(*flag)) else { return Ok(method) };
        let needed = match flag.needs().as_slice() {
            [others @ .., last] if !others.is_empty() => format!("{} or {last}", others.join(", ")),
            one => one.concat(),
        };
        Err(Failure::usage(format!("{} needs {needed}", flag.name())).hint(match flag {
            Flag::DisableAuth => "to keep all data: etcdops recover --from-copy --disable-auth",
            _ => "list the methods with: etcdops recover --plan",
        }))
    }

    pub(super) fn check_without(&self, cluster: &ClusterConfig) -> Result<(), Failure> {
        check_hosts(Flag::Without.name(), &self.without, cluster)?;
        let survivor = self.from_survivor.as_slice();
        for (flag, hosts) in
            [("--dead", &self.act.dead[..]), ("--hosts", &self.members), ("--force-new-cluster", survivor)]
        {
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
            (Flag::Logical, self.logical),
            (Flag::Members, !self.members.is_empty()),
            (Flag::Without, !self.without.is_empty()),
            (Flag::HostMap, !self.host_map.is_empty()),
            (Flag::OldDataTo, self.old_data_to.is_some()),
            (Flag::BumpRevision, self.bump_revision.is_some()),
            (Flag::NoBumpRevision, self.no_bump_revision),
            (Flag::DisableAuth, self.disable_auth),
            (Flag::ThenRestore, self.then_restore),
            (Flag::RevokeLeases, self.revoke_leases),
            (Flag::KeepLeases, self.keep_leases),
        ];
        all.into_iter().filter_map(|(flag, is_given)| is_given.then_some(flag))
    }

    /// The flags that a command must repeat to continue a recovery of several runs. `hosts` are those that it restores.
    pub(super) fn repeated_flags(&self, hosts: &[String]) -> Vec<String> {
        let mut argv = Vec::new();
        let mut add = |flag: &str, value: Option<String>| argv.extend(std::iter::once(flag.to_owned()).chain(value));
        if !hosts.is_empty() {
            add(Flag::Members.name(), Some(hosts.join(",")));
        }
        for flag in self.flags() {
            match flag {
                Flag::Revision | Flag::Members | Flag::HostMap | Flag::ThenRestore => {}
                Flag::Without => add(flag.name(), Some(self.without.join(","))),
                Flag::OldDataTo => add(flag.name(), self.old_data_to.clone()),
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
    pub(super) fn restore_parameters(&self, hosts: &[String]) -> Result<Parameters, Failure> {
        let mut parameters = self.shared_parameters();
        parameters.extend(non_empty_parameters([("members", json!((!hosts.is_empty()).then(|| hosts.join(","))))]));
        if let Some(text) = &self.old_data_to {
            let place = text.split_once(':').filter(|(host, path)| !host.is_empty() && path.starts_with('/'));
            let (host, path) = place.ok_or_else(|| {
                Failure::usage(format!(
                    "invalid --old-data-to {text}: expected HOST:PATH, with an inventory host and an absolute path"
                ))
            })?;
            parameters.extend(non_empty_parameters([("old_data_on", json!(host)), ("old_data_path", json!(path))]));
        }
        Ok(parameters)
    }

    /// The parameters of `recover-from-v2-backup`, which restores one host and lets the others join it.
    pub(super) fn v2_parameters(&self) -> Result<Parameters, Failure> {
        if self.disable_auth {
            return Err(Failure::usage("cannot disable authentication in a backup with v2 data")
                .hint("to restore only the v3 data: etcdops backups extract NAME, then name the new backup"));
        }
        let is_unsupported =
            |flag| matches!(flag, Flag::BumpRevision | Flag::HostMap | Flag::OldDataTo | Flag::Without);
        if self.flags().any(is_unsupported) || self.members.len() > 1 {
            return Err(Failure::usage(
                "unsupported flag: a backup with v2 data is restored on one host, and the others join it",
            )
            .hint(
                "omit --host-map, --without, --bump-revision and --old-data-to, and name at most one host with --hosts",
            ));
        }
        let mut parameters = self.lease_parameters();
        parameters.extend(non_empty_parameters([("host", json!(self.members.first()))]));
        Ok(parameters)
    }

    /// The parameters that the methods share. Without them the runbook decides.
    pub(super) fn shared_parameters(&self) -> Parameters {
        let mut parameters = self.lease_parameters();
        parameters.extend(non_empty_parameters([("without", json!(self.without))]));
        parameters.extend(non_empty_parameters(match self.bump_revision {
            None => self.no_bump_revision.then_some(("raise", json!(false))),
            Some(0) => Some(("raise", json!(true))),
            Some(by) => Some(("bump", json!(by))),
        }));
        parameters
    }

    pub(super) fn lease_parameters(&self) -> Parameters {
        non_empty_parameters([(
            "leases",
            json!(self.revoke_leases.then_some("all").or(self.keep_leases.then_some("none"))),
        )])
    }
}

/// The hosts in `usual`, or else all of the inventory, with NEW instead of each OLD.
fn mapped_hosts(cluster: &ClusterConfig, usual: &[String], moves: &[String]) -> Result<Vec<String>, Failure> {
    let mut pairs = Vec::new();
    for text in moves {
        let pair = text.split_once('=').filter(|(old, new)| !old.is_empty() && !new.is_empty());
        let (old, new) = pair.ok_or_else(|| Failure::usage(format!("invalid --host-map {text}: expected OLD=NEW")))?;
        for host in [old, new] {
            if cluster.host(host).is_none() {
                return Err(Failure::usage(format!("--host-map {text}: the inventory has no host {host}"))
                    .hint("etcdops config show"));
            }
        }
        pairs.push((old, new));
    }
    let target = |name: &str| pairs.iter().find(|(old, _)| *old == name).map(|(_, new)| *new);
    let stays = |name: &&String| (usual.is_empty() || usual.contains(name)) && pairs.iter().all(|(_, new)| new != name);
    let names = cluster.hosts.iter().map(|host| &host.name).filter(|name| target(name).is_some() || stays(name));
    Ok(names.map(|name| target(name).unwrap_or(name).to_owned()).collect())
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
    fn a_host_map_applies_to_the_hosts_that_would_be_restored() {
        let cluster = ClusterConfig { hosts: ["a", "b", "c", "d"].map(Host::named).into(), ..ClusterConfig::default() };
        let args = RecoverArgs { host_map: vec!["b=d".to_owned()], ..RecoverArgs::default() };
        assert_eq!(args.hosts(&cluster, &["a".to_owned(), "b".to_owned()]).unwrap(), ["a", "d"]);
        assert_eq!(args.hosts(&cluster, &[]).unwrap(), ["a", "d", "c"]);
    }
}
