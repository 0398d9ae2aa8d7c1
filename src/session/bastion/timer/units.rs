//! Renders the systemd service and timer units.

use crate::base::duration::Span;
use crate::host::systemd::write::{escape_description, escape_name_part, quote_argument, quote_environment_word};
use crate::procedures::jobs::Task;
use crate::session::Exit;

/// Shorter intervals would only add load.
const MIN_INTERVAL_SECONDS: u64 = 300;
const HOUR: u64 = 3600;
const DAY: u64 = 24 * HOUR;
const WEEK: u64 = 7 * DAY;
/// The longest random delay, in seconds: many clusters must not start at the same moment.
const MAX_DELAY_SECONDS: u64 = 900;

/// What the service and its timer are made from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Units {
    pub(super) task: Task,
    pub(super) cluster: String,
    pub(super) interval: Span,
    pub(super) argv: Vec<String>,
    /// The timer's environment.
    pub(super) environment: Vec<(String, String)>,
    /// Whether the units are for `systemd --user`.
    pub(super) is_user_unit: bool,
    /// Whether a service runs the same command with `--follow`.
    pub(super) has_follower: bool,
}

#[derive(Debug)]
pub(super) struct UnitTexts {
    pub(super) service: String,
    pub(super) timer: String,
    pub(super) follower: Option<String>,
}

/// The unit name without `.service` or `.timer`.
pub(super) fn format_unit_name(task: Task, cluster: &str) -> String {
    format!("etcdops-{}-{}", task.name(), escape_name_part(cluster))
}

impl Units {
    /// Fails if the interval is too short, or a value cannot be written in a unit file.
    pub(super) fn render(&self) -> Result<UnitTexts, String> {
        let command = self.task.command();
        let description = match self.task {
            Task::Backup => format!("Backup of the etcd cluster {}", escape_description(&self.cluster)),
            Task::Rehearse => {
                format!("Rehearsal of a recovery of the etcd cluster {}", escape_description(&self.cluster))
            }
            Task::Repair => format!("Repair of the etcd cluster {}", escape_description(&self.cluster)),
            Task::Defrag => format!("Defragmentation of the etcd cluster {}", escape_description(&self.cluster)),
        };

        let network = self.render_network();
        let mut service = format!(
            "# Written by `etcdops {command} --install-timer`, which also changes it; `--remove-timer` takes it away.\n[Unit]\nDescription={description}\n{network}\n[Service]\nType=oneshot\nUMask=0077\nNice=10\n"
        );
        // A pass that waits, or leaves a member alone, has done its job.
        if self.task == Task::Repair {
            service.push_str(&format!("SuccessExitStatus={}\n", Exit::Degraded.code()));
        }
        service.push_str(&self.render_environment()?);
        service.push_str(&format!("ExecStart={}\n", self.render_command_line()?));

        let timer = format!(
            "# Written by `etcdops {command} --install-timer`.\n[Unit]\nDescription={description} every {}\n\n[Timer]\n{}\nRandomizedDelaySec={}s\n\n[Install]\nWantedBy=timers.target\n",
            self.interval,
            self.render_schedule()?,
            (self.interval.0.as_secs() / 12).min(MAX_DELAY_SECONDS)
        );
        let follower = if self.has_follower { Some(self.render_follower()?) } else { None };
        Ok(UnitTexts { service, timer, follower })
    }

    fn render_follower(&self) -> Result<String, String> {
        let target = if self.is_user_unit { "default.target" } else { "multi-user.target" };
        Ok(format!(
            "# Written by `etcdops backup --follow --install-timer`.\n\
             [Unit]\nDescription=Continuous backup of the etcd cluster {}\n{}StartLimitIntervalSec=0\n\n\
             [Service]\nUMask=0077\nRestart=always\nRestartSec=5\n{}ExecStart={} --follow\n\n\
             [Install]\nWantedBy={target}\n",
            escape_description(&self.cluster),
            self.render_network(),
            self.render_environment()?,
            self.render_command_line()?,
        ))
    }

    fn render_network(&self) -> &'static str {
        if self.is_user_unit { "" } else { "Wants=network-online.target\nAfter=network-online.target\n" }
    }

    fn render_environment(&self) -> Result<String, String> {
        let mut lines = String::new();
        for (name, value) in &self.environment {
            let escaped = quote_environment_word(&format!("{name}={value}"));
            let escaped =
                escaped.ok_or_else(|| format!("${name} contains a newline, which unit files do not support"))?;
            lines.push_str(&format!("Environment={escaped}\n"));
        }
        Ok(lines)
    }

    fn render_command_line(&self) -> Result<String, String> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_@+=:,./-~".contains(c);
        if let Some(binary) = self.argv.first().filter(|path| !path.chars().all(is_plain)) {
            return Err(format!(
                "systemd cannot start a binary at {binary}. Install etcdops in /usr/local/bin and run it from there"
            ));
        }
        let escaped: Option<Vec<String>> = self.argv.iter().map(|word| quote_argument(word)).collect();
        let escaped = escaped.ok_or("one of the paths contains a newline, which unit files do not support")?;
        Ok(escaped.join(" "))
    }

    /// Uses calendar times where possible, so that systemd catches up on runs missed while the machine was off.
    fn render_schedule(&self) -> Result<String, String> {
        let seconds = self.interval.0.as_secs();
        if seconds < MIN_INTERVAL_SECONDS || self.interval.0.subsec_nanos() != 0 {
            return Err(format!(
                "every {} is too often: the shortest interval is {}",
                self.interval,
                Span::seconds(MIN_INTERVAL_SECONDS)
            ));
        }

        let calendar = match seconds {
            WEEK => Some("Sun *-*-* 00:00:00".to_owned()),
            DAY => Some("*-*-* 00:00:00".to_owned()),
            HOUR => Some("*-*-* *:00:00".to_owned()),
            _ if seconds.is_multiple_of(HOUR) && DAY.is_multiple_of(seconds) => {
                Some(format!("*-*-* 00/{}:00:00", seconds / HOUR))
            }
            _ if seconds.is_multiple_of(60) && HOUR.is_multiple_of(seconds) => {
                Some(format!("*-*-* *:00/{}:00", seconds / 60))
            }
            _ => None,
        };

        Ok(match calendar {
            Some(calendar) => format!("OnCalendar={calendar}\nPersistent=true"),
            // `OnActiveSec` would start again at each daemon-reload.
            None => format!("OnStartupSec=15min\nOnUnitActiveSec={seconds}s"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(every: &str) -> Units {
        Units {
            task: Task::Backup,
            cluster: "prod 100%".to_owned(),
            interval: every.parse().unwrap(),
            argv: ["/usr/local/bin/etcdops", "--config", "/srv/a b/$x%.yaml", "backup", "--yes"]
                .map(str::to_owned)
                .into(),
            environment: vec![("HOME".to_owned(), "/root".to_owned())],
            is_user_unit: false,
            has_follower: false,
        }
    }

    #[test]
    fn unusual_characters_are_escaped() {
        assert_eq!(format_unit_name(Task::Backup, "prod 1"), r"etcdops-backup-prod\x201");
        let UnitTexts { service, timer, .. } = job("6h").render().unwrap();
        assert!(
            service
                .contains("ExecStart=/usr/local/bin/etcdops \"--config\" \"/srv/a b/$$x%%.yaml\" backup \"--yes\"\n"),
            "{service}"
        );
        assert!(service.contains("Environment=HOME=/root\n") && service.contains("Type=oneshot\n"));
        assert!(timer.contains("Description=Backup of the etcd cluster prod 100%% every 6h\n"));
        let mut odd = job("6h");
        odd.argv[0] = "/home/me/my tools/etcdops".to_owned();
        assert!(odd.render().unwrap_err().contains("/usr/local/bin"));
    }

    #[test]
    fn intervals_that_divide_a_day_become_calendar_times() {
        for (every, expected) in [
            ("6h", "OnCalendar=*-*-* 00/6:00:00\nPersistent=true\nRandomizedDelaySec=900s\n"),
            ("1h", "OnCalendar=*-*-* *:00:00\nPersistent=true\nRandomizedDelaySec=300s\n"),
            ("1d", "OnCalendar=*-*-* 00:00:00\nPersistent=true\nRandomizedDelaySec=900s\n"),
            ("7d", "OnCalendar=Sun *-*-* 00:00:00\nPersistent=true\nRandomizedDelaySec=900s\n"),
            ("15m", "OnCalendar=*-*-* *:00/15:00\nPersistent=true\nRandomizedDelaySec=75s\n"),
            ("5h", "OnStartupSec=15min\nOnUnitActiveSec=18000s\nRandomizedDelaySec=900s\n"),
            ("1h30m", "OnStartupSec=15min\nOnUnitActiveSec=5400s\nRandomizedDelaySec=450s\n"),
        ] {
            let timer = job(every).render().unwrap().timer;
            assert!(timer.contains(expected), "{every}: {timer}");
        }
        for every in ["0s", "4m59s", "300s1ms"] {
            assert!(job(every).render().unwrap_err().contains("too often"), "{every}");
        }
    }
}
