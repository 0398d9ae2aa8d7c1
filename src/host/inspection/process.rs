//! The command line and environment of the running process.

use crate::base::frame::Frame;
use crate::host::service::{Files, ServiceState};
use crate::host::settings::{ConfigState, running};

/// The unit's settings are used if there is no process, or if it cannot be read. The latter is reported.
pub(super) fn read_effective_settings(service: &mut ServiceState, next: &ConfigState, frame: &Frame) {
    service.settings.clone_from(&next.settings);
    let Some(pid) = service.process.main_pid else {
        return;
    };
    // A process that has exited, and is still listed, has no command line.
    let command = read_strings(frame, "cmdline").filter(|words| !words.is_empty());
    match read_strings(frame, "environ").zip(command) {
        Some((environment, command)) => {
            let files = Files::parse(frame);
            let file = |path: &str, kind| files.get(path, kind);
            service.settings = running::read(&environment, &command, service.software.version, &file, next);
        }
        None => {
            service.process.read_error = Some(format!(
                "what etcd (process {pid}) was started with cannot be read from /proc/{pid}: that takes the rights of root or of etcd's own user (`become: sudo` in the inventory)"
            ));
        }
    }
}

fn read_strings(frame: &Frame, key: &str) -> Option<Vec<String>> {
    let bytes = frame.bytes(key)?;
    let words = bytes.split(|byte| *byte == 0).filter(|word| !word.is_empty());
    Some(words.map(|word| String::from_utf8_lossy(word).into_owned()).collect())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::host::service::ProcessState;
    use crate::host::settings::{self, Setting, SettingFrom};

    /// A unit that sets the log level, with a process that has these records.
    fn service_state(records: &str) -> ServiceState {
        let frame = Frame::parse(format!("{records}end x 0\n").as_bytes(), "x").unwrap();
        let setting = Setting { value: "warn".to_owned(), from: SettingFrom::UnitEnvironment };
        let unit =
            ConfigState { settings: BTreeMap::from([("log-level".to_owned(), setting)]), ..ConfigState::default() };
        let mut service = ServiceState {
            process: ProcessState { main_pid: Some(41), ..ProcessState::default() },
            ..ServiceState::default()
        };
        read_effective_settings(&mut service, &unit, &frame);
        service.at_next_start = settings::diff_settings(&service.settings, &unit.settings);
        service
    }

    #[test]
    fn an_unreadable_process_does_not_count_as_up_to_date() {
        let readable = service_state("environ:21\nETCD_LOG_LEVEL=debug\0\ncmdline:5\netcd\0\n");
        assert_eq!(readable.settings["log-level"].value, "debug");
        assert_eq!((readable.process.read_error.as_ref(), readable.is_outdated("log-level")), (None, Some(true)));
        for records in ["", "cmdline:5\netcd\0\n", "environ:21\nETCD_LOG_LEVEL=debug\0\n", "environ:0\n\ncmdline:0\n\n"]
        {
            let unread = service_state(records);
            let reason = unread.process.read_error.clone().unwrap();
            assert!(reason.contains("(process 41)") && reason.contains("become: sudo"), "{reason}");
            assert_eq!(unread.is_outdated("log-level"), None, "{records}");
        }
    }
}
