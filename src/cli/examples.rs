//! The examples under each command's help. A test parses each line as the program does.

pub(super) const HEALTH: &str = "\
Examples:
  etcdops health
  etcdops health --watch 5s
  etcdops health --endpoints https://etcd-1:2379 --cacert ca.crt --cert me.crt --key me.key
  etcdops health -o nagios --timeout 5s
  etcdops health --all                    # every cluster of the inventory, the worst first
  etcdops health --all -o prometheus      # for a textfile collector
  etcdops health --no-ssh                 # ask etcd's own ports only";

pub(super) const INIT: &str = "\
Examples:
  etcdops init                            # from etcdctl's variables, or you are asked
  etcdops init https://etcd-1:2379 --cacert ca.crt --cert me.crt --key me.key
  etcdops init control-1                  # a host that ssh reaches, such as one of kubeadm
  etcdops init --discovery-srv example.org --spare etcd-4 --yes";

pub(super) const MEMBERS: &str = "\
Examples:
  etcdops members
  etcdops members -o json";

pub(super) const LOGS: &str = "\
Examples:
  etcdops logs --since 1h --grep 'took too long'
  etcdops logs etcd-2 --follow";

pub(super) const UPGRADE: &str = "\
Examples:
  etcdops upgrade --to 3.6 --binaries /srv/etcd --plan     # /srv/etcd/3.6.16/etcd and its siblings
  etcdops upgrade --to 3.5.35 --package etcd-server
  etcdops upgrade --to 3.6.16 --command 'install-etcd $VERSION'";

pub(super) const DOWNGRADE: &str = "\
Example:
  etcdops downgrade --to 3.5 --binaries /srv/etcd";

pub(super) const ALARMS: &str = "\
Examples:
  etcdops alarms
  etcdops alarms disarm                   # refused while their cause is still there";

pub(super) const ADD_MEMBER: &str = "\
Examples:
  etcdops add-member etcd-4 --plan        # only show what would be done
  etcdops add-member etcd-4 --write-inventory";

pub(super) const REMOVE_MEMBER: &str = "\
Examples:
  etcdops remove-member etcd-3
  etcdops remove-member 8211f1d0f64f3269";

pub(super) const REPLACE_MEMBER: &str = "\
Examples:
  etcdops replace-member etcd-3           # its data is lost, its host is well
  etcdops replace-member etcd-3 --host etcd-4";

pub(super) const PROMOTE_MEMBER: &str = "\
Example:
  etcdops promote-member etcd-4";

pub(super) const UPDATE_MEMBER: &str = "\
Example:
  etcdops update-member etcd-1 --peer-url https://10.0.0.1:2380";

pub(super) const CERTS: &str = "\
Examples:
  etcdops certs                           # the first to end comes first
  etcdops certs renew --ending-in 30d     # with the key that kubeadm keeps on the hosts
  etcdops certs renew --ca-key ~/pki/ca.key --plan
  etcdops certs renew etcd-1 --command 'vault-agent -config=/etc/vault/etcd.hcl -exit-after-auth'
  etcdops certs replace-ca --ca new-ca.crt --ca-key new-ca.key
  etcdops certs retire-ca";

pub(super) const CONVERGE: &str = "\
Examples:
  etcdops converge --plan                 # a drift check: 7 if anything differs
  etcdops converge --members 5 --to 3.6";

pub(super) const CREATE_CLUSTER: &str = "\
Examples:
  etcdops create-cluster --plan           # of all hosts in the inventory
  etcdops create-cluster etcd-1 etcd-2 etcd-3
  etcdops create-cluster --tls            # and makes certificates
  etcdops create-cluster --srv example.org";

pub(super) const RECOVER: &str = "\
Examples:
  etcdops recover                         # look, show what can be done, ask
  etcdops recover --start
  etcdops recover --from-backup --plan    # only show what would be done
  etcdops recover --salvage               # no copy and no backup is whole";

pub(super) const BACKUP: &str = "\
Examples:
  etcdops backup
  etcdops backup --offline etcd-3         # a cold copy, also of v2 data
  etcdops backup --install-timer 6h";

pub(super) const REHEARSE: &str = "\
Examples:
  etcdops rehearse
  etcdops rehearse --plan                 # what is made, how large, what is different
  etcdops rehearse --install-timer 7d";

pub(super) const BACKUPS: &str = "\
Examples:
  etcdops backups list
  etcdops backups verify --boot
  etcdops backups add snapshot.db
  etcdops backups keys --namespace shop
  etcdops backups get /registry/secrets/shop/token";

pub(super) const TOP: &str = "\
Examples:
  etcdops top
  etcdops top --prefix /registry/events
  etcdops top --backup NIGHTLY --since LAST_WEEK";

pub(super) const RESTORE_KEYS: &str = "\
Examples:
  etcdops restore-keys --namespace shop --from NIGHTLY --plan     # only show what differs
  etcdops restore-keys --namespace shop --from NIGHTLY
  etcdops restore-keys --prefix /app/ --delete-extra --from NIGHTLY
  etcdops restore-keys /app/config --from NIGHTLY";

pub(super) const CLEAN: &str = "\
Examples:
  etcdops clean --plan                    # what would be removed, and what stays
  etcdops clean
  etcdops clean etcd-2 --yes";

pub(super) const RUN: &str = "\
Examples:
  etcdops run restart --set hosts=etcd-1,etcd-2
  etcdops run ./mine.yaml --set host=etcd-1
  etcdops runbooks list                   # which there are";

pub(super) const PLAN: &str = "\
Examples:
  etcdops plan restart --set hosts=etcd-1
  etcdops plan restart --set hosts=etcd-1 --plan-out restart.plan
  etcdops apply restart.plan              # carries out exactly that";

pub(super) const APPLY: &str = "\
Example:
  etcdops apply restart.plan";

pub(super) const RESUME: &str = "\
Examples:
  etcdops resume                          # the newest run that has not ended
  etcdops resume k3f9
  etcdops resume 2026-11-20-1304-k3f9 --from etcd-1      # begun on another machine";

pub(super) const RUNS: &str = "\
Examples:
  etcdops runs list
  etcdops runs show --plan
  etcdops runs show --follow              # what another session does now
  etcdops runs report k3f9 --to report.html
  etcdops runs abandon k3f9";

pub(super) const CONFIG: &str = "\
Examples:
  etcdops config check
  etcdops config show --cluster tools-k8s
  etcdops config schema";

pub(super) const RUNBOOKS: &str = "\
Examples:
  etcdops runbooks new rolling-reboot --from reboot
  etcdops runbooks check rolling-reboot
  etcdops runbooks reference service.stop leader.move";

pub(super) const PLAYGROUND: &str = "\
Examples:
  etcdops playground up
  etcdops playground up --members 5 --spare 1 --etcd /opt/etcd-v3.6.0
  etcdops playground down";

#[cfg(test)]
mod tests {
    use clap::Parser;

    use crate::cli::{Cli, command};

    /// The words of a line, as a shell would give them.
    fn words(line: &str) -> Vec<String> {
        let command = line.split(" # ").next().unwrap_or_default();
        let parts = command.split('\'').enumerate();
        let words = parts.flat_map(|(place, part)| match place % 2 {
            0 => part.split_whitespace().map(str::to_owned).collect(),
            _ => vec![part.to_owned()],
        });
        words.collect()
    }

    #[test]
    fn each_command_shows_examples_that_can_be_typed() {
        for inner in command().get_subcommands().filter(|inner| !inner.is_hide_set()) {
            let name = inner.get_name();
            let shown = inner.get_after_help().map(ToString::to_string).unwrap_or_default();
            let lines = shown.lines().map(str::trim).filter(|line| line.starts_with("etcdops "));
            let mut count = 0;
            for line in lines {
                count += 1;
                let parsed = Cli::try_parse_from(words(line));
                assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
            }
            assert!(count > 0 || name == "completions", "{name} has no example");
            assert!(shown.lines().all(|line| line.chars().count() <= 100), "{name}");
        }
    }
}
