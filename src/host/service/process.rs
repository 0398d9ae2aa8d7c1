//! A plain process, as `etcdops playground` starts it. Its directory has `argv` and `env` (one word or `NAME=value` on each line), `pid`, `log`
//! and `data`. It is not started at boot.

use std::path::Path;

use super::facts::{RUNNING, STOPPED, list_titled_records, read_process_and_log, set_state};
use super::files::Files;
use super::{Frame, Host, Intent, ServiceManager, ServiceState, SettingsHint};
use crate::base::hint::{Hint, etcdops};
use crate::base::quote::{join, quote};
use crate::cluster::host::ServiceKind;
use crate::host::settings::{ConfigKind, ConfigState, ConfigText, reader};

pub(super) struct Process;

fn process_dir(host: &Host) -> &Path {
    host.service.process_dir.as_deref().unwrap_or(Path::new(""))
}

fn process_file(host: &Host, name: &str) -> String {
    process_dir(host).join(name).display().to_string()
}

impl ServiceManager for Process {
    fn script(&self) -> &'static str {
        include_str!("process.sh")
    }

    fn has_systemd(&self) -> bool {
        false
    }

    fn read_service(&self, host: &Host, records: &Frame, service: &mut ServiceState) -> ConfigState {
        read_state(service, records);
        let files = Files::parse(records);
        let argv = records.text("argv");
        let argv = argv.map(|text| ConfigText::new(&process_file(host, "argv"), ConfigKind::Unit, Some(text)));
        let env_files = list_titled_records(records, "env_file").into_iter();
        let env_files = env_files.map(|(path, _)| files.get(&path, ConfigKind::EnvFile)).collect();
        let added = records.all_texts("args").join("\n");
        reader::read_process(argv, env_files, &added, service.software.version, &|path, kind| files.get(path, kind))
    }

    fn manual_commands(
        &self,
        host: &Host,
        _fence: &str,
        intent: Intent<'_>,
        _service: Option<&ServiceState>,
    ) -> Option<Vec<String>> {
        Some(vec![match intent {
            Intent::Inspect => join(["cat", &process_file(host, "pid")]),
            Intent::ReadConfig => join(["cat", &process_file(host, "argv"), &process_file(host, "env")]),
            Intent::Log { lines } => join(["tail", "-n", &lines.to_string(), &process_file(host, "log")]),
            _ => return None,
        }])
    }

    fn unsupported_reason(&self, action: &str, _service: &ServiceState) -> Option<String> {
        let reason = match action {
            "host.reboot" => "it is a process of this machine, which etcdops does not reboot",
            "etcd.upgrade" => "it runs a local binary: select another one with etcdops playground up --etcd DIR",
            _ => return None,
        };
        Some(reason.to_owned())
    }

    fn settings_hint(&self) -> SettingsHint {
        SettingsHint { location: "`env` in its directory", command_afterwards: None }
    }

    fn start_hint(&self, host: &Host) -> Hint {
        Hint::when("check its log", etcdops("logs").arg(&host.name)) + ", and start it again"
    }

    fn log_command(&self, host: &Host, _since: &str, _until: &str) -> String {
        format!("less {}", quote(&process_file(host, "log")))
    }
}

fn read_state(service: &mut ServiceState, records: &Frame) {
    service.kind = ServiceKind::Process;
    service.unit.exists = records.text("argv").is_some();
    let pid = records.text("pid");
    set_state(service, if pid.is_some() { RUNNING } else { STOPPED });
    service.process.main_pid = pid.as_ref().and_then(|text| text.split(' ').next()?.parse().ok());
    service.unit.invocation = pid.or_else(|| records.text("ended")).map(|text| text.trim().replace(' ', "-"));
    read_process_and_log(service, records);
    service.changes.fenced = records.text("fence").is_some();
}
