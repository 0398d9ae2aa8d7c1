//! etcd as a part of k3s or rke2. Their service rewrites etcd's settings and manifest at each start, so etcdops only reads them and leaves
//! changes to the commands of k3s and rke2.

use super::facts::{RUNNING, STOPPED, read_process_and_log, set_state};
use super::files::Files;
use super::{Frame, Host, Intent, ServiceManager, ServiceState, SettingsHint};
use crate::base::hint::Hint;
use crate::cluster::host::ServiceKind;
use crate::host::settings::{ConfigState, reader};

pub(super) struct K3s;

/// Actions that do not touch the service: those of etcd itself, and a reboot, after which the service starts etcd again.
const ALLOWED_GROUPS: [&str; 5] = ["backup.", "keys.", "leader.", "clients.", "host."];
const ALLOWED_ACTIONS: [&str; 4] = ["etcd.defragment", "etcd.compact", "etcd.alarm_disarm", "etcd.prove"];

const K3S_COMMANDS: &str = "k3s manages etcd there and reverts outside changes. To restart etcd, run `systemctl restart k3s`. To recover \
    from quorum loss, stop k3s on all servers and run `k3s server --cluster-reset` on one. To restore a snapshot, add \
    `--cluster-reset-restore-path=FILE`. Servers join and leave through k3s";
const RKE2_COMMANDS: &str = "rke2 manages etcd there and reverts outside changes. The etcd pod keeps running when rke2-server stops. To \
    restart etcd, run `rke2-killall.sh`, which stops every pod on the node, and then `systemctl start rke2-server`. To recover from quorum \
    loss, run `rke2-killall.sh` on all servers and `rke2 server --cluster-reset` on one. To restore a snapshot, add \
    `--cluster-reset-restore-path=FILE`. Servers join and leave through rke2";

impl ServiceManager for K3s {
    fn script(&self) -> &'static str {
        concat!(include_str!("timers.sh"), include_str!("k3s.sh"))
    }

    fn read_service(&self, _host: &Host, records: &Frame, service: &mut ServiceState) -> ConfigState {
        let files = Files::parse(records);
        service.kind = ServiceKind::K3s;
        service.unit.exists = true;
        service.unit.file = records.text("unit");
        set_state(service, if records.is_yes("active") { RUNNING } else { STOPPED });
        service.unit.invocation = records.text("invocation");
        service.process.main_pid = records.number("process");
        read_process_and_log(service, records);
        let command = format!("etcd\n--config-file={}", records.text("settings").unwrap_or_default());
        let read = reader::read_process(None, Vec::new(), &command, service.software.version, &|path, kind| {
            files.get(path, kind)
        });
        ConfigState { exists: true, ..read }
    }

    fn manual_commands(
        &self,
        _host: &Host,
        _fence: &str,
        intent: Intent<'_>,
        _service: Option<&ServiceState>,
    ) -> Option<Vec<String>> {
        let query = match intent {
            Intent::Inspect => "systemctl status k3s rke2-server",
            Intent::ReadConfig => "cat /var/lib/rancher/*/server/db/etcd/config",
            Intent::Log { .. } => "journalctl -u k3s -u rke2-server",
            _ => return None,
        };
        Some(vec![query.to_owned()])
    }

    fn settings_hint(&self) -> SettingsHint {
        SettingsHint { location: "`etcd-arg:` in the config.yaml of k3s or rke2", command_afterwards: None }
    }

    fn start_hint(&self, host: &Host) -> Hint {
        Hint::repair(format!("on {}: systemctl start k3s, or rke2-server", host.name))
    }

    fn log_command(&self, _host: &Host, since: &str, until: &str) -> String {
        format!("journalctl -u k3s -u rke2-server --since '{since}' --until '{until}'")
    }

    fn unsupported_reason(&self, action: &str, service: &ServiceState) -> Option<String> {
        let is_allowed =
            ALLOWED_GROUPS.iter().any(|group| action.starts_with(group)) || ALLOWED_ACTIONS.contains(&action);
        let is_rke2 = service.unit.file.as_deref().is_some_and(|unit| unit.starts_with("rke2"));
        (!is_allowed).then(|| if is_rke2 { RKE2_COMMANDS } else { K3S_COMMANDS }.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::UnitState;

    #[test]
    fn the_advice_for_rke2_stops_the_pod_and_not_only_the_service() {
        let advice = |unit: &str| {
            let service = ServiceState {
                unit: UnitState { file: Some(unit.to_owned()), ..UnitState::default() },
                ..ServiceState::default()
            };
            K3s.unsupported_reason("service.restart", &service).unwrap()
        };
        let rke2 = advice("rke2-server.service");
        assert!(rke2.contains("rke2-killall.sh") && !rke2.contains("systemctl restart"), "{rke2}");
        assert!(advice("k3s.service").contains("`systemctl restart k3s`"));
    }
}
