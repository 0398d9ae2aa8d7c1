//! The examples under each command's help. A test parses each line as the program does.

pub(super) const HEALTH: &str = "\
Examples:
  etcdops health
  etcdops health --timeout 30s             # wait for slow connections
  etcdops health --watch 5s
  etcdops health --endpoints https://etcd-1:2379 --cacert ca.crt
  etcdops health --no-ssh                  # query only etcd's ports
  etcdops health --all                     # all clusters, worst first
  etcdops health --all -o prometheus       # metrics for a textfile collector
  etcdops health -o nagios --timeout 5s";

pub(super) const DIAGNOSE: &str = "\
Examples:
  etcdops diagnose
  etcdops diagnose --for 1m --since 12h
  etcdops diagnose --endpoints https://etcd-1:2379 --cacert ca.crt
  etcdops diagnose --save support.tar.gz   # for a support request";

pub(super) const INIT: &str = "\
Examples:
  etcdops init                             # prompt for what is missing
  etcdops init https://etcd-1:2379 --cacert ca.crt --cert me.crt --key me.key
  etcdops init control-1                   # read the settings over SSH
  etcdops init --statefulset apisix/etcd   # connect through kubectl
  etcdops init --from-backup s3://backups/etcd --identity backup.key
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
  etcdops upgrade --to 3.6 --binaries /srv/etcd # uses /srv/etcd/3.6.16/etcd
  etcdops upgrade --to 3.5.35 --package etcd-server --plan
  etcdops upgrade --to 3.6.16 --command 'install-etcd $VERSION'";

pub(super) const DOWNGRADE: &str = "\
Examples:
  etcdops downgrade --to 3.5 --binaries /srv/etcd";

pub(super) const ALARMS: &str = "\
Examples:
  etcdops alarms
  etcdops alarms disarm
  etcdops alarms disarm nospace";

pub(super) const SETTINGS: &str = "\
Examples:
  etcdops settings
  etcdops settings set quota-backend-bytes=8GiB auto-compaction-retention=1h
  etcdops settings unset snapshot-count --plan";

pub(super) const ADD_MEMBER: &str = "\
Examples:
  etcdops add-member etcd-4
  etcdops add-member etcd-4 --plan         # show the plan only
  etcdops add-member etcd-4 --yes --write-inventory";

pub(super) const REMOVE_MEMBER: &str = "\
Examples:
  etcdops remove-member etcd-3
  etcdops remove-member 8211f1d0f64f3269";

pub(super) const REPLACE_MEMBER: &str = "\
Examples:
  etcdops replace-member                   # choose the member from a list
  etcdops replace-member etcd-3            # rebuild it on the same host
  etcdops replace-member etcd-3 --host etcd-4";

pub(super) const PROMOTE_MEMBER: &str = "\
Examples:
  etcdops promote-member etcd-4";

pub(super) const UPDATE_MEMBER: &str = "\
Examples:
  etcdops update-member etcd-1 --peer-url https://10.0.0.1:2380";

pub(super) const CERTS: &str = "\
Examples:
  etcdops certs                            # list certificates by expiry date
  etcdops certs enable                     # add TLS to a running cluster
  etcdops certs enable --require           # close plain HTTP afterwards
  etcdops certs issue kube-apiserver
  etcdops certs renew --within 30d         # sign with the CA key on the hosts
  etcdops certs renew --ca-key ~/pki/ca.key --plan
  etcdops certs renew etcd-1 --command 'renew-etcd-certs'
  etcdops certs replace-ca --ca new-ca.crt --ca-key new-ca.key
  etcdops certs retire-ca";

pub(super) const CONVERGE: &str = "\
Examples:
  etcdops converge --plan                  # exit with code 7 on drift
  etcdops converge --members 5 --to 3.6
  etcdops converge --repair --plan         # show what a pass would repair
  etcdops converge --repair --install-timer";

pub(super) const CREATE_CLUSTER: &str = "\
Examples:
  etcdops create-cluster                   # use all hosts in the inventory
  etcdops create-cluster etcd-1 etcd-2 etcd-3
  etcdops create-cluster --tls             # also issue certificates
  etcdops create-cluster --discovery-srv example.org";

pub(super) const RECOVER: &str = "\
Examples:
  etcdops recover                          # compare the options and choose
  etcdops recover --force-new-cluster etcd-1
  etcdops recover --from-backup snapshot.db --plan";

pub(super) const BACKUP: &str = "\
Examples:
  etcdops backup
  etcdops backup --yes --quiet             # for cron; prints only the name
  etcdops backup --all                     # every cluster in the inventory
  etcdops backup --install-timer 6h
  etcdops backup --follow                  # also store every later write
  etcdops backup --offline etcd-3          # stop and back up, with v2 data";

pub(super) const REHEARSE: &str = "\
Examples:
  etcdops rehearse
  etcdops rehearse --plan                  # show the plan and the disk space
  etcdops rehearse --install-timer 7d";

pub(super) const BACKUPS: &str = "\
Examples:
  etcdops backups list
  etcdops backups verify --boot
  etcdops backups prune --plan
  etcdops backups copy BACKUP /mnt/usb
  etcdops backups add snapshot.db
  etcdops backups keys --namespace shop
  etcdops backups get /registry/secrets/shop/token
  etcdops backups get configmap/conf -n shop -o yaml | kubectl apply -f -";

pub(super) const TOP: &str = "\
Examples:
  etcdops top
  etcdops top --prefix /registry/events    # also list the largest keys
  etcdops top --compare BACKUP             # show growth since a backup";

pub(super) const HISTORY: &str = "\
Examples:
  etcdops history
  etcdops history -n shop
  etcdops history deploy/web -n shop       # list every change of one object
  etcdops history /app/config              # list every change of one key
  etcdops history --backup ./snapshot.db   # read a file, without a cluster";

pub(super) const RESTORE_KEYS: &str = "\
Examples:
  etcdops restore-keys --namespace shop --from BACKUP --plan
  etcdops restore-keys --prefix /app/ --delete-extra --from BACKUP
  etcdops restore-keys /app/config --from BACKUP
  etcdops restore-keys --namespace shop --revision 88213649
  etcdops restore-keys --change 88213650 --from BACKUP
  etcdops restore-keys --undo RUN";

pub(super) const CLEAN: &str = "\
Examples:
  etcdops clean --plan                     # show what would be deleted
  etcdops clean
  etcdops clean etcd-2 --yes";

pub(super) const RUN: &str = "\
Examples:
  etcdops run restart --set hosts=etcd-1,etcd-2
  etcdops run ./my-runbook.yaml --set host=etcd-1
  etcdops runbooks list                    # list the available runbooks";

pub(super) const PLAN: &str = "\
Examples:
  etcdops plan restart --set hosts=etcd-1
  etcdops plan restart --set hosts=etcd-1 --plan-out restart.plan
  etcdops apply restart.plan";

pub(super) const APPLY: &str = "\
Examples:
  etcdops restart etcd-1 --plan-out restart.plan
  etcdops apply restart.plan";

pub(super) const RESUME: &str = "\
Examples:
  etcdops resume                           # the newest unfinished run
  etcdops resume k3f9
  etcdops resume 2026-11-20-1304-k3f9 --from etcd-1   # started elsewhere";

pub(super) const RUNS: &str = "\
Examples:
  etcdops runs list
  etcdops runs show --plan
  etcdops runs show --follow               # watch a run in another terminal
  etcdops runs report k3f9 --save report.html
  etcdops runs abandon k3f9";

pub(super) const CONFIG: &str = "\
Examples:
  etcdops config check
  etcdops config show --cluster prod
  etcdops config schema";

pub(super) const RUNBOOKS: &str = "\
Examples:
  etcdops runbooks list
  etcdops runbooks new rolling-reboot --from reboot
  etcdops runbooks check rolling-reboot
  etcdops runbooks reference service.stop leader.move";

pub(super) const PLAYGROUND: &str = "\
Examples:
  etcdops playground tour
  etcdops playground up --sample
  etcdops playground up --members 5 --spares 1 --etcd /opt/etcd-v3.6.0
  etcdops playground break dead-host etcd-2   # power off one host
  etcdops playground break lost-quorum        # power off a majority
  etcdops playground break lost-data          # delete all data directories
  etcdops playground down";

pub(super) const HELP: &str = "\
Examples:
  etcdops help recover
  etcdops help backups verify
  etcdops help exit-codes";

#[cfg(test)]
mod tests {
    use clap::Parser;

    use crate::cli::{Cli, command};

    /// The words of a line, as a shell would give them.
    fn split_argv(line: &str) -> Vec<String> {
        let command = line.split(" # ").next().unwrap_or_default();
        let parts = command.split('\'').enumerate();
        let argv = parts.flat_map(|(place, part)| match place % 2 {
            0 => part.split_whitespace().map(str::to_owned).collect(),
            _ => vec![part.to_owned()],
        });
        argv.collect()
    }

    #[test]
    fn each_command_shows_examples_that_can_be_typed() {
        for inner in command().get_subcommands().filter(|inner| !inner.is_hide_set()) {
            let name = inner.get_name();
            let shown = inner.get_after_help().map_or_default(ToString::to_string);
            let lines = shown.lines().map(str::trim).filter(|line| line.starts_with("etcdops ") && !line.contains('|'));
            let mut count = 0;
            for line in lines {
                count += 1;
                let parsed = Cli::try_parse_from(split_argv(line));
                assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
            }
            assert!(count > 0 || name == "completions", "{name} has no example");
            assert!(shown.lines().all(|line| line.chars().count() <= 80), "{name}");
        }
    }
}
