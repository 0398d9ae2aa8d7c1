//! Names for completion: read from local files; etcd is asked only if these know nothing, and with a short time limit.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use clap::Arg;
use clap_complete::engine::{CompletionCandidate, PathCompleter, ValueCompleter};

use crate::backup_list::StoredBackup;
use crate::base::clock;
use crate::base::duration::Span;
use crate::base::sort::StableSort;
use crate::cluster::host::{ClusterConfig, Route};
use crate::cluster::inventory::ClusterEntry;
use crate::cluster::member::Member;
use crate::cluster::problem_code::Code;
use crate::connect::RealTransport;
use crate::engine::run::store::Store;
use crate::engine::runbook::catalogue::{Catalogue, CatalogueEntry};
use crate::engine::runbook::types::{ParameterType, Runbook};
use crate::host::settings::catalog;
use crate::observe::losses::CurrentState;
use crate::observe::record::LastKnown;
use crate::observe::{Depth, observe};
use crate::procedures::backup::store;
use crate::session::bastion::dirs;
use crate::session::settings::{self, GlobalOptions, ProcessEnv};
use crate::ui::runbook_view::replace_expressions;
use crate::ui::text;

/// The time limit for etcd's response.
const BUDGET: Span = Span::milliseconds(80);

/// The kind of name that an argument takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ValueKind {
    Clusters,
    Hosts,
    Members,
    Endpoints,
    Runs,
    Runbooks,
    Backups,
    /// A backup of the backup store, or a file.
    BackupsAndFiles,
    Guards,
    ProblemCodes,
    Settings,
    /// The name of a setting, followed by `=`.
    SettingAssignments,
    /// Commands and topics, for `help`.
    Topics,
    /// `name=value`.
    Parameters,
}

impl ValueKind {
    /// By the argument's own name and the name of its value.
    pub(super) fn of(argument: &Arg) -> Option<Self> {
        let names = argument.get_value_names().unwrap_or_default();
        Some(match (argument.get_id().as_str(), names.first().map_or("", |name| name.as_str())) {
            ("cluster", _) | (_, "CLUSTER") => Self::Clusters,
            ("endpoints", _) => Self::Endpoints,
            ("accept", _) => Self::Guards,
            ("from_backup", _) | (_, "BACKUP|FILE") => Self::BackupsAndFiles,
            (_, "CODE") => Self::ProblemCodes,
            (_, "SETTING") => Self::Settings,
            (_, "SETTING=VALUE") => Self::SettingAssignments,
            (_, "TOPIC") => Self::Topics,
            (_, "NAME=VALUE") => Self::Parameters,
            ("dead", _) | (_, "HOST" | "HOSTS") => Self::Hosts,
            (_, "MEMBER" | "MEMBERS" | "ID") => Self::Members,
            (_, "BACKUP" | "BACKUPS") => Self::Backups,
            (_, "RUN" | "RUNS") => Self::Runs,
            (_, "RUNBOOK" | "RUNBOOKS") => Self::Runbooks,
            _ => return None,
        })
    }
}

/// The checks that `--accept` can override.
fn guards() -> Vec<(String, String)> {
    let names = crate::engine::registry::list_acceptable_checks();
    names.map(|(name, doc)| (name.to_owned(), doc)).collect()
}

fn list_settings(suffix: &str) -> Vec<(String, String)> {
    catalog::ALL.iter().map(|setting| (format!("{}{suffix}", setting.name), String::new())).collect()
}

fn topics() -> Vec<(String, String)> {
    let root = super::command();
    let commands = root
        .get_subcommands()
        .filter(|command| !command.is_hide_set())
        .map(|command| (command.get_name().to_owned(), command.get_about().map_or_default(ToString::to_string)));
    commands.chain(super::help::TOPICS.map(|(name, about)| (name.to_owned(), about.to_owned()))).collect()
}

/// Puts `(internal)` before the help of an internal name, where a narrow menu does not cut it off.
fn mark_internal(help: &str, is_internal: bool) -> String {
    if is_internal { format!("(internal) {help}") } else { help.to_owned() }
}

/// The command line so far, and the files on this machine that know names.
pub(super) struct CompletionSource {
    global: GlobalOptions,
    surroundings: ProcessEnv,
    /// The runbook that the line names.
    runbook: Option<String>,
}

impl CompletionSource {
    pub(super) fn from_argv(argv: &[OsString]) -> Self {
        let argv: Vec<&str> = argv.iter().filter_map(|word| word.to_str()).collect();
        let before = argv.split_last().map_or(&[][..], |(_, before)| before);
        Self {
            global: GlobalOptions {
                config: option(before, "--config").map(PathBuf::from),
                cluster: option(before, "--cluster"),
                ..GlobalOptions::default()
            },
            surroundings: ProcessEnv::detect(false, None),
            runbook: runbook(before),
        }
    }

    /// The names that begin with `current`.
    pub(super) fn candidates(&self, wanted: ValueKind, current: &str) -> Vec<CompletionCandidate> {
        let mut found = match wanted {
            ValueKind::Clusters => self.clusters(),
            ValueKind::Hosts => self.hosts(),
            ValueKind::Members => self.members(),
            ValueKind::Endpoints => self.endpoints(),
            ValueKind::Runs => self.runs(),
            ValueKind::Runbooks => self.runbooks(),
            ValueKind::Backups | ValueKind::BackupsAndFiles => self.backups(),
            ValueKind::Guards => guards(),
            ValueKind::ProblemCodes => {
                Code::ALL.iter().map(|code| (code.to_string(), code.area().to_owned())).collect()
            }
            ValueKind::Settings => list_settings(""),
            ValueKind::SettingAssignments => list_settings("="),
            ValueKind::Topics => topics(),
            ValueKind::Parameters => self.parameters(current),
        };

        found.retain(|(name, _)| name.starts_with(current));
        let names = found.into_iter().map(|(name, help)| {
            let help = (!help.is_empty()).then(|| help.into());
            CompletionCandidate::new(name).help(help)
        });

        let is_runbook = |path: &Path| path.extension().is_some_and(|ending| ending == "yaml" || ending == "yml");
        let files = match wanted {
            ValueKind::Runbooks => PathCompleter::any().filter(is_runbook).complete(OsStr::new(current)),
            ValueKind::BackupsAndFiles => PathCompleter::any().complete(OsStr::new(current)),
            _ => Vec::new(),
        };
        names.chain(files).collect()
    }

    fn inventory(&self) -> Vec<ClusterEntry> {
        settings::load_inventory(&self.global, &self.surroundings).unwrap_or_default().inventory.clusters
    }

    /// The cluster that the line names; all of them if it names none.
    fn entries(&self) -> Vec<ClusterEntry> {
        let environment = self.surroundings.environment.get("ETCDOPS_CLUSTER");
        let named = self.global.cluster.as_deref().or(environment);
        let mut entries = self.inventory();
        entries.retain(|entry| named.is_none_or(|name| entry.config.name == name));
        entries
    }

    fn clusters(&self) -> Vec<(String, String)> {
        self.inventory().into_iter().map(|entry| (entry.config.name, entry.file)).collect()
    }

    fn hosts(&self) -> Vec<(String, String)> {
        let of = |entry: ClusterEntry| {
            entry.config.hosts.into_iter().map(move |host| (host.name, entry.config.name.clone()))
        };
        self.entries().into_iter().flat_map(of).collect()
    }

    /// The members of the last record, otherwise those that etcd names at once. If none is known, the hosts.
    fn members(&self) -> Vec<(String, String)> {
        let mut found = Vec::new();
        let entries = self.entries();
        let only = entries.len() == 1;
        for entry in entries {
            let record =
                [dirs::records(), dirs::cache()].iter().find_map(|dir| LastKnown::read(dir, &entry.config.name));
            let members = match record {
                Some(record) => record.members,
                None if only => ask(&entry.config),
                None => Vec::new(),
            };
            if members.is_empty() {
                found.extend(entry.config.hosts.into_iter().map(|host| (host.name, entry.config.name.clone())));
            }
            // A member has no name until its first start.
            found.extend(members.into_iter().map(|member| match member.id.to_string() {
                id if member.name.is_empty() => (id, "not started".to_owned()),
                id => (member.name, id),
            }));
        }
        found
    }

    fn endpoints(&self) -> Vec<(String, String)> {
        let of =
            |entry: ClusterEntry| entry.config.endpoints.into_iter().map(move |url| (url, entry.config.name.clone()));
        self.entries().into_iter().flat_map(of).collect()
    }

    fn runs(&self) -> Vec<(String, String)> {
        let store = Store::new(dirs::runs());
        let listed = match &self.global.cluster {
            Some(cluster) => store.list_ids_of(cluster),
            None => store.list_ids(),
        };

        let mut runs = listed.unwrap_or_default();
        runs.sort_unstable();
        runs.iter().rev().map(|run| (run.to_string(), String::new())).collect()
    }

    /// Newest first, with size and revision.
    fn backups(&self) -> Vec<(String, String)> {
        let entries = self.entries();
        let of = |entry: &ClusterEntry| {
            let mut config = entry.config.clone();
            config.backups.store.get_or_insert_with(dirs::backups);
            let found = store::register(&config).and_then(|dir| store::list(&dir).ok());
            let backups = found.map_or_default(|found| found.backups);
            let line = |backup: StoredBackup| {
                let content = &backup.manifest.content;
                let help =
                    format!("revision {}, {}", content.store_revision(), text::format_bytes(backup.manifest.size));
                (backup.manifest.name, help)
            };
            backups.into_iter().map(line).collect::<Vec<_>>()
        };
        entries.iter().flat_map(of).collect()
    }

    /// Completion cannot report errors, so it omits what it cannot read.
    fn catalogue(&self) -> Catalogue {
        let team = settings::find_team_directory(&self.global, &self.surroundings).ok().flatten();
        let team = team.as_ref().and_then(|team| team.verify().ok());
        Catalogue::open_with_team(&dirs::runbooks(), team).unwrap_or_else(|_| Catalogue::embedded())
    }

    /// The public runbooks come first.
    fn runbooks(&self) -> Vec<(String, String)> {
        let catalogue = self.catalogue();
        let mut entries: Vec<&CatalogueEntry> = catalogue.entries().collect();
        entries.stable_sort_by_key(|entry| entry.is_internal());

        let mut found = Vec::new();
        for entry in entries {
            let title = entry.document().map_or_default(|document| replace_expressions(&document.runbook.title));
            found.push((entry.name.clone(), mark_internal(&title, entry.is_internal())));
        }
        found
    }

    /// `name=` until the name is complete, then its values if they are known. The public parameters come first.
    fn parameters(&self, current: &str) -> Vec<(String, String)> {
        let mut catalogue = self.catalogue();
        let Some(word) = &self.runbook else { return Vec::new() };
        let Ok(entry) = catalogue.find(word) else { return Vec::new() };
        let Ok(document) = entry.document() else { return Vec::new() };
        let runbook = &document.runbook;

        if let Some((name, value)) = current.split_once('=') {
            let done = value.rsplit_once(',').map_or("", |(done, _)| &value[..=done.len()]);
            let head = format!("{name}={done}");
            let values = self.values(runbook, name);
            return values.into_iter().map(|(value, help)| (format!("{head}{value}"), help)).collect();
        }

        let mut parameters: Vec<_> = runbook.parameters.iter().collect();
        parameters.stable_sort_by_key(|(name, _)| entry.is_internal_parameter(name));

        let mut found = Vec::new();
        for (name, parameter) in parameters {
            found.push((format!("{name}="), mark_internal(&parameter.help, entry.is_internal_parameter(name))));
        }
        found
    }

    fn values(&self, runbook: &Runbook, name: &str) -> Vec<(String, String)> {
        let plain = |texts: Vec<String>| texts.into_iter().map(|word| (word, String::new())).collect();
        let Some(parameter) = runbook.parameters.get(name) else {
            return Vec::new();
        };
        match parameter.kind {
            ParameterType::Host => self.hosts(),
            ParameterType::Backup => self.backups(),
            ParameterType::Member => self.members(),
            ParameterType::Bool => plain(["true", "false"].map(str::to_owned).to_vec()),
            ParameterType::Choice => plain(parameter.values.clone()),
            _ => Vec::new(),
        }
    }
}

/// Asks etcd, if it responds at once and needs no password.
fn ask(cluster: &ClusterConfig) -> Vec<Member> {
    if cluster.auth.user.is_some() || cluster.route == Route::Ssh {
        return Vec::new();
    }
    let asked = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
        let found = runtime.block_on(async {
            let transport = RealTransport::new(cluster, None, None).ok()?;
            let query = observe(cluster, &transport, BUDGET, Depth::Brief);
            tokio::time::timeout(BUDGET.0, query).await.ok()
        });
        runtime.shutdown_background();
        let observed = found?;
        if observed.member_list_known {
            let current = CurrentState { cluster, observed: &observed, keys: None, now: clock::now() };
            let _ = LastKnown::from_current(&current).write(&dirs::cache());
        }
        Some(observed.members.into_iter().filter_map(|state| state.member).collect())
    };
    asked().unwrap_or_default()
}

/// The last value of an option, given as `--name value` or `--name=value`.
fn option(argv: &[&str], name: &str) -> Option<String> {
    let apart = argv.windows(2).rev().find(|pair| pair[0] == name).map(|pair| pair[1]);
    let joined = || argv.iter().rev().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
    apart.or_else(joined).map(str::to_owned)
}

/// The runbook behind `run` or `plan`.
fn runbook(argv: &[&str]) -> Option<String> {
    let verb = argv.iter().position(|word| matches!(*word, "run" | "plan"))?;
    let mut rest = argv[verb + 1..].iter();
    while let Some(word) = rest.next() {
        if *word == "--set" {
            rest.next();
        } else if !word.starts_with('-') {
            return Some((*word).to_owned());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_and_the_runbook_are_found_in_the_command_line() {
        let argv = ["etcdops", "--cluster=a", "run", "--set", "x=1", "debug-log", "--config", "f.yaml"];
        assert_eq!(option(&argv, "--cluster").as_deref(), Some("a"));
        assert_eq!(option(&argv, "--config").as_deref(), Some("f.yaml"));
        assert_eq!(runbook(&argv).as_deref(), Some("debug-log"));
        assert_eq!(runbook(&["etcdops", "runs", "list"]), None);
    }

    #[test]
    fn value_names_determine_the_kind_of_value() {
        let of = |id: &'static str, value: &'static str| ValueKind::of(&Arg::new(id).value_name(value));
        assert_eq!(of("hosts", "HOST"), Some(ValueKind::Hosts));
        assert_eq!(of("cluster", "NAME"), Some(ValueKind::Clusters));
        assert_eq!(of("from_backup", "NAME|FILE"), Some(ValueKind::BackupsAndFiles));
        assert_eq!(of("timeout", "TIME"), None);
    }
}
