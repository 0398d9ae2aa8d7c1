//! The inventory's commands that pause configuration management, and the checks that can be derived from them.

use serde::{Deserialize, Serialize};

use super::cluster::{omit_command, omit_optional_command};

/// Commands that stop configuration management from touching the host, as the inventory gives them. Records do not hold them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FreezeCommands {
    #[serde(serialize_with = "omit_command")]
    pub on: String,
    #[serde(serialize_with = "omit_command")]
    pub off: String,
    /// Exit status 0 while frozen.
    #[serde(serialize_with = "omit_optional_command")]
    pub check: Option<String>,
    /// Exit status 0 while configuration management is running. Freezing waits for that run to finish.
    #[serde(default, serialize_with = "omit_optional_command")]
    pub busy: Option<String>,
}

impl FreezeCommands {
    /// The command that checks whether a run is in progress. If the inventory has none, it is derived from `on`: stopped systemd units
    /// must no longer run (for a timer, the unit that it starts), and Puppet has a lock of its own.
    pub fn busy_command(&self) -> Option<String> {
        if self.busy.is_some() {
            return self.busy.clone();
        }

        let pauses: Vec<Pause<'_>> = parse_commands(&self.on).flatten().collect();
        let units: Vec<&str> = pauses.iter().flat_map(Pause::stopped_units).collect();
        if !units.is_empty() {
            return Some(UNITS_ARE_RUNNING.replace("UNITS", &units.join(" ")));
        }
        pauses.iter().any(|pause| matches!(pause, Pause::Puppet { .. })).then(|| PUPPET_IS_RUNNING.to_owned())
    }

    /// The command that checks whether the host is frozen before etcdops freezes it. If the inventory has no `check`,
    /// it is derived from `on`.
    ///
    /// `on` is skipped if this check succeeds. A check is therefore derived only if every command in `on` is known.
    pub fn earlier_freeze_check(&self) -> Option<String> {
        if self.check.is_some() {
            return self.check.clone();
        }

        let checks: Option<Vec<String>> = parse_commands(&self.on).map(|pause| pause?.in_effect_check()).collect();
        checks.filter(|checks| !checks.is_empty()).map(|checks| checks.join(" && "))
    }
}

/// A command in `on` whose effect is known.
enum Pause<'a> {
    /// `puppet agent --disable`.
    Puppet { binary: &'a str },
    /// `systemctl stop`, `disable` or `mask`.
    Systemd { verb: &'a str, stops: bool, units: Vec<&'a str> },
}

/// Has one item for each command of the script, which is `None` if the command is unknown.
fn parse_commands(script: &str) -> impl Iterator<Item = Option<Pause<'_>>> {
    script.split([';', '&', '|', '\n']).filter(|command| !command.trim().is_empty()).map(Pause::parse)
}

/// Whether the word can be copied into a script without quoting.
fn is_plain_word(word: &str) -> bool {
    word.chars().all(|c| c.is_ascii_alphanumeric() || "@._:/-".contains(c))
}

impl<'a> Pause<'a> {
    fn parse(command: &'a str) -> Option<Self> {
        let is_binary = |word: &str, name: &str| word.rsplit('/').next() == Some(name);
        let mut words =
            command.split_whitespace().skip_while(|word| !is_binary(word, "puppet") && !is_binary(word, "systemctl"));
        let binary = words.next()?;
        let (options, arguments): (Vec<&str>, Vec<&str>) = words.partition(|word| word.starts_with('-'));

        if is_binary(binary, "puppet") {
            return options.contains(&"--disable").then_some(Self::Puppet { binary });
        }

        let (&verb, units) = arguments.split_first()?;
        let stops = verb == "stop" || options.contains(&"--now");
        matches!(verb, "stop" | "disable" | "mask").then(|| Self::Systemd { verb, stops, units: units.to_vec() })
    }

    /// The units that the command stops, and the timers that it disables or masks.
    fn stopped_units(&self) -> Vec<&'a str> {
        let Self::Systemd { stops, units, .. } = self else { return Vec::new() };
        let is_timer = |unit: &str| unit.rsplit_once('.').is_some_and(|(_, kind)| kind == "timer");
        units.iter().copied().filter(|unit| is_plain_word(unit) && (*stops || is_timer(unit))).collect()
    }

    /// A shell condition that holds if the command would change nothing.
    fn in_effect_check(&self) -> Option<String> {
        let (verb, stops, units) = match self {
            Self::Puppet { binary } => {
                return is_plain_word(binary).then(|| PUPPET_IS_DISABLED.replace("PUPPET", binary));
            }
            Self::Systemd { verb, stops, units } => (*verb, *stops, units),
        };
        if units.is_empty() || !units.iter().all(|unit| is_plain_word(unit)) {
            return None;
        }

        let mut conditions = Vec::new();
        for unit in units {
            if stops {
                conditions.push(format!("systemctl is-active {unit} | grep -qx -e inactive -e failed"));
            }
            if verb != "stop" {
                let state = if verb == "mask" { "masked" } else { "disabled" };
                conditions.push(format!("systemctl is-enabled {unit} | grep -q ^{state}"));
            }
        }
        Some(conditions.join(" && "))
    }
}

/// Also finds units that are still stopping, and the service that a timer started before it was stopped.
const UNITS_ARE_RUNNING: &str = r#"for u in UNITS; do
  case $u in *.timer) u=$(systemctl show -p Unit --value "$u") ;; esac
  case $(systemctl show -p ActiveState --value "$u").$(systemctl show -p SubState --value "$u") in
    activating.* | deactivating.* | reloading.* | active.running) exit 0 ;;
  esac
done
exit 1"#;

/// The lock is in another directory in Puppet's own packages than in Debian's.
const PUPPET_IS_RUNNING: &str = r#"for d in /opt/puppetlabs/puppet/cache /var/cache/puppet /var/lib/puppet; do
  read -r pid 2>/dev/null <"$d/state/agent_catalog_run.lock" && kill -0 "$pid" 2>/dev/null && exit 0
done
exit 1"#;

/// Asks Puppet for the path first, because an earlier installation may have left a lock in one of the usual places.
const PUPPET_IS_DISABLED: &str = r#"(
  lock=$(PUPPET config print agent_disabled_lockfile --section agent 2>/dev/null)
  case $lock in /*) test -e "$lock"; exit ;; esac
  for d in /opt/puppetlabs/puppet/cache /var/cache/puppet /var/lib/puppet; do
    test ! -e "$d/state/agent_disabled.lock" || exit 0
  done
  exit 1
)"#;

#[cfg(test)]
mod tests {
    use super::FreezeCommands;

    fn freeze(on: &str) -> FreezeCommands {
        FreezeCommands { on: on.to_owned(), off: "true".to_owned(), check: None, busy: None }
    }

    #[test]
    fn the_check_for_a_run_in_progress_is_derived_from_the_stop_command() {
        let busy = |on| freeze(on).busy_command();
        for (on, units) in [
            ("systemctl stop chef-client.timer", "for u in chef-client.timer;"),
            ("sudo /bin/systemctl --now disable cf-agent", "for u in cf-agent;"),
            ("touch /x && systemctl mask a.timer b; systemctl stop --no-block c@1", "for u in a.timer c@1;"),
        ] {
            assert!(busy(on).unwrap().starts_with(units), "{on}: {:?}", busy(on));
        }
        assert!(busy("/opt/puppetlabs/bin/puppet agent --disable etcdops").unwrap().contains("agent_catalog_run.lock"));

        // A daemon that is only disabled keeps running, and a quoted command is not split.
        for on in ["systemctl disable puppet", "sh -c 'systemctl stop x'", "agent off", "systemctl stop $(x)"] {
            assert_eq!(busy(on), None, "{on}");
        }
    }

    #[test]
    fn an_earlier_freeze_is_checked_only_if_every_command_is_known() {
        let check = |on| freeze(on).earlier_freeze_check();
        assert_eq!(
            check("systemctl disable --now a.timer; systemctl mask b").unwrap(),
            "systemctl is-active a.timer | grep -qx -e inactive -e failed \
             && systemctl is-enabled a.timer | grep -q ^disabled && systemctl is-enabled b | grep -q ^masked"
        );
        let puppet = check("sudo /opt/puppetlabs/bin/puppet agent --disable 'by etcdops'").unwrap();
        assert!(puppet.contains("$(/opt/puppetlabs/bin/puppet config print"), "{puppet}");

        for on in ["puppet agent --disable x && touch /x", "systemctl stop a $(b)", "systemctl stop", "agent off", ""] {
            assert_eq!(check(on), None, "{on}");
        }
    }
}
