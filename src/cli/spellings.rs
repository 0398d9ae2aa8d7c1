//! Spellings from etcdctl and other tools. One with the same meaning is translated. Any other is an error that names the right command.
//!
//! Only command lines that the parser has rejected are translated, so a row can never change a valid one.

use std::ffi::OsString;

use clap::Command;

use super::scan::{Flag, Scan, find_flag};
use crate::base::hint::{Hint, etcdops};
use crate::session::Failure;
use Meaning::{Differs, Same};

#[derive(Clone, Copy)]
enum Meaning {
    /// The spelling of etcdops.
    Same(&'static str),
    /// An explanation, and a hint.
    Differs(&'static str, fn() -> Hint),
}

const POSITIONAL_BACKUP: &str = "This command takes the backup or snapshot file as an argument.";

/// A pattern is leading words (`*` is any word), a flag, or both. The first match wins.
const SPELLINGS: &[(&[&str], Meaning)] = &[
    (&["member list", "members list"], Same("members")),
    (&["endpoint health", "endpoint status", "cluster-health"], Same("health")),
    (&["alarm list", "alarms list", "alarm"], Same("alarms")),
    (&["member add", "members add"], Same("add-member")),
    (&["member remove", "members remove"], Same("remove-member")),
    (&["member replace", "members replace"], Same("replace-member")),
    (&["member update", "members update"], Same("update-member")),
    (&["member promote", "members promote"], Same("promote-member")),
    (&["update-member --peer-urls"], Same("--peer-url")),
    (&["completion"], Same("completions")),
    (&["config view"], Same("config show")),
    (&["backup list", "backups ls"], Same("backups list")),
    (&["runs ls"], Same("runs list")),
    (&["runbooks ls"], Same("runbooks list")),
    (&["backup show"], Same("backups show")),
    (&["backup verify"], Same("backups verify")),
    (&["version"], Same("--version")),
    (&["-w=simple", "--write-out=simple"], Same("--output=table")),
    (&["-w", "--write-out"], Same("--output")),
    (&["--command-timeout", "--total-timeout"], Same("--timeout")),
    (&["-C", "--endpoint", "--peers"], Same("--endpoints")),
    (&["--ca-file"], Same("--cacert")),
    (&["--cert-file"], Same("--cert")),
    (&["--key-file"], Same("--key")),
    (&["--dry-run"], Same("--plan")),
    (
        &["add-member --peer-urls", "add-member --learner"],
        Differs(
            "A new member gets the peer URL of its host in the inventory. It joins as a learner if etcd supports that, and is then promoted.",
            || etcdops("add-member").placeholder("HOST").into(),
        ),
    ),
    (
        &["add"],
        Differs("`add-member` adds the member, then starts etcd on its host.", || {
            etcdops("help").arg("add-member").into()
        }),
    ),
    (&["remove"], Differs("Members and backups have separate commands.", || etcdops("help").into())),
    (&["replace"], Differs("`replace-member` replaces a member.", || etcdops("help").arg("replace-member").into())),
    (&["promote"], Differs("`promote-member` promotes a learner.", || etcdops("help").arg("promote-member").into())),
    (
        &["member"],
        Differs("`member` takes list, add, remove, replace, update or promote.", || etcdops("members").into()),
    ),
    (
        &["endpoint hashkv"],
        Differs("`health --deep` compares the data hashes of all members.", || etcdops("health").arg("--deep").into()),
    ),
    (&["endpoint"], Differs("`health` shows the status of every endpoint.", || etcdops("health").into())),
    (
        &["snapshot restore"],
        Differs("`recover` restores a snapshot on all members of the cluster.", || {
            etcdops("recover").arg("--from-backup").placeholder("FILE").into()
        }),
    ),
    (
        &["restore", "backups restore", "backup restore"],
        Differs("You can restore the whole cluster, or only some keys.", || {
            Hint::when("whole cluster", etcdops("recover").arg("--from-backup")).line(Hint::when(
                "some keys",
                etcdops("restore-keys").arg("--prefix").placeholder("PREFIX").arg("--from").placeholder("BACKUP"),
            ))
        }),
    ),
    (
        &["snapshot status"],
        Differs("`backups show` reads a snapshot file.", || etcdops("backups show").placeholder("FILE").into()),
    ),
    (
        &["snapshot save", "snapshot", "backup --to", "backup --backup-dir", "backup *"],
        Differs("`backup` takes no file name. It saves a snapshot in the backup store.", || {
            Hint::when("take a backup", etcdops("backup"))
                .line(Hint::after("then export it", etcdops("backups copy").placeholder("BACKUP").placeholder("DIR")))
        }),
    ),
    (
        &["recovery", "force-new-cluster", "--force-new-cluster"],
        Differs("`recover` shows the recovery options, including force-new-cluster.", || etcdops("recover").into()),
    ),
    (
        &["stop-and-backup", "offline-backup", "cold-backup"],
        Differs("`backup --offline` stops a member and copies its data directory.", || {
            etcdops("backup").arg("--offline").placeholder("HOST").into()
        }),
    ),
    (
        &["undo", "undelete", "rollback", "revert"],
        Differs("`history` lists recent deletions and overwrites, each with its undo command.", || {
            etcdops("history").into()
        }),
    ),
    (
        &["backups verify --from", "backups verify --backup"],
        Differs(POSITIONAL_BACKUP, || etcdops("backups verify").placeholder("FILE").into()),
    ),
    (
        &["backups keys --from", "backups keys --backup"],
        Differs(POSITIONAL_BACKUP, || etcdops("backups keys").placeholder("FILE").into()),
    ),
    (
        &["backups show --from", "backups show --backup"],
        Differs(POSITIONAL_BACKUP, || etcdops("backups show").placeholder("FILE").into()),
    ),
    (
        &["rehearse --from", "rehearse --backup"],
        Differs(POSITIONAL_BACKUP, || etcdops("rehearse").placeholder("FILE").into()),
    ),
    (&["debug"], Differs("`debug-log` turns etcd's debug logging on or off.", || etcdops("debug-log on").into())),
    (&["--debug"], Differs("Use -v for more output, or -vv for even more.", || etcdops("help").arg("flags").into())),
    (
        &["compact", "compaction"],
        Differs("`defrag` can compact the key history before it defragments.", || {
            etcdops("defrag").arg("--compact").into()
        }),
    ),
    (
        &["get"],
        Differs("Use etcdctl to read live keys. etcdops can read a key from a backup.", || {
            etcdops("backups get").placeholder("KEY").into()
        }),
    ),
    (
        &["put", "del", "txn", "lease", "lock", "elect", "user", "role", "auth"],
        Differs("Use etcdctl to manage keys, leases, locks and users.", || Hint::text("etcdctl --help")),
    ),
    (
        &["watch"],
        Differs("Use etcdctl to watch keys. etcdops can watch cluster health.", || {
            etcdops("health").arg("--watch").into()
        }),
    ),
    (
        &["restart --all"],
        Differs("Name the hosts, or omit them to choose from a list.", || {
            etcdops("restart").placeholder("HOST...").into()
        }),
    ),
    (
        &["start --all"],
        Differs("Name the hosts, or omit them to choose from a list.", || {
            etcdops("start").placeholder("HOST...").into()
        }),
    ),
    (
        &["stop --all"],
        Differs("Name the hosts, or omit them to choose from a list.", || {
            etcdops("stop").placeholder("HOST...").into()
        }),
    ),
    (
        &["reboot --all"],
        Differs("Name the hosts, or omit them to choose from a list.", || {
            etcdops("reboot").placeholder("HOST...").into()
        }),
    ),
    (
        &["logs --tail", "logs --lines", "logs -n"],
        Differs("Logs are selected by time, not by line count.", || etcdops("logs").arg("--since").arg("5m").into()),
    ),
    (
        &["--dial-timeout"],
        Differs("There is no separate timeout for connecting.", || {
            Hint::text("use --timeout, which includes the time to connect")
        }),
    ),
    (
        &["--insecure-skip-tls-verify"],
        Differs("etcdops always verifies server certificates.", || {
            Hint::text("pass the cluster's CA certificate with --cacert FILE")
        }),
    ),
    (
        &["--insecure-transport"],
        Differs("The scheme of an endpoint decides whether TLS is used.", || {
            Hint::text("use --endpoints https://HOST:2379 for TLS")
        }),
    ),
    (
        &["--password"],
        Differs("Other users can read the command line.", || {
            Hint::text("use --password-file FILE, or set ETCDOPS_PASSWORD")
        }),
    ),
];

/// The patterns with their meanings, in order.
fn patterns() -> impl Iterator<Item = (&'static str, Meaning)> {
    SPELLINGS.iter().flat_map(|(patterns, meaning)| patterns.iter().map(move |pattern| (*pattern, *meaning)))
}

/// The accepted spellings of a flag, for its help.
pub(super) fn aliases(flag: &str) -> Vec<&'static str> {
    let same = patterns().filter(|(_, meaning)| matches!(meaning, Same(own) if *own == flag));
    same.map(|(pattern, _)| pattern).collect()
}

/// The leading words and the flag of a pattern.
fn parts(pattern: &str) -> (Vec<&str>, Option<&str>) {
    let (flags, words): (Vec<&str>, Vec<&str>) = pattern.split(' ').partition(|word| word.starts_with('-'));
    (words, flags.first().copied())
}

fn starts_with(scan: &Scan<'_>, words: &[&str]) -> bool {
    words.len() <= scan.positionals.len()
        && std::iter::zip(words, &scan.positionals).all(|(word, (_, typed))| *word == "*" || *word == typed.as_str())
}

/// Translates a command line to the spelling of etcdops. `root` must be built.
pub(super) fn translate(root: &Command, line: &[OsString]) -> Result<Vec<OsString>, Failure> {
    let line = translate_command(&Scan::new(root, line), line)?;
    translate_flags(&Scan::new(root, &line), &line)
}

fn translate_command(scan: &Scan<'_>, line: &[OsString]) -> Result<Vec<OsString>, Failure> {
    let found = patterns().find_map(|(pattern, meaning)| match parts(pattern) {
        (words, None) if starts_with(scan, &words) => Some((words, meaning)),
        _ => None,
    });
    let Some((words, meaning)) = found else { return Ok(line.to_vec()) };

    let typed = &scan.positionals[..words.len()];
    let own = match meaning {
        Same(own) => own,
        Differs(reason, hint) => {
            let typed: Vec<&str> = typed.iter().map(|(_, word)| word.as_str()).collect();
            let failure = match typed.split_last() {
                Some((last, _)) if words.contains(&"*") => super::usage_errors::unexpected_argument(last),
                _ => super::usage_errors::unknown("command", &typed.join(" ")),
            };
            return Err(failure.cause(reason).hint(hint()));
        }
    };

    let mut edited = editable(line);
    for (index, _) in typed {
        edited[*index].clear();
    }
    edited[typed[0].0] = own.split(' ').map(OsString::from).collect();

    // In `etcdctl endpoint`, --cluster has no value and selects all members, which `health` always does.
    if words[0] == "endpoint" {
        for flag in scan.flags.iter().filter(|flag| flag.name == "--cluster" && flag.value.is_none()) {
            edited[flag.index].clear();
        }
    }
    Ok(edited.concat())
}

fn translate_flags(scan: &Scan<'_>, line: &[OsString]) -> Result<Vec<OsString>, Failure> {
    let mut edited = editable(line);
    for flag in scan.flags.iter().filter(|flag| find_flag(scan.command, &flag.name).is_none()) {
        let with_value = flag.value.as_ref().map(|value| format!("{}={value}", flag.name));
        let found = patterns().find(|(pattern, _)| {
            let (words, name) = parts(pattern);
            name.is_some_and(|name| name == flag.name || Some(name) == with_value.as_deref())
                && starts_with(scan, &words)
        });
        match found {
            Some((_, Same(own))) => rename(scan.command, flag, own, &mut edited),
            Some((_, Differs(reason, hint))) => {
                return Err(super::usage_errors::unknown("flag", &flag.name).cause(reason).hint(hint()));
            }
            None => {}
        }
    }
    Ok(edited.concat())
}

/// Replaces a flag with `own`, which may include a value. If the command lacks `own`, the error should name the flag as typed.
fn rename(command: &Command, flag: &Flag, own: &str, edited: &mut [Vec<OsString>]) {
    let (name, fixed) = own.split_once('=').map_or((own, None), |(name, value)| (name, Some(value)));
    if find_flag(command, name).is_none() {
        return;
    }
    if fixed.is_some() && flag.is_value_separate {
        edited[flag.index + 1].clear();
    }
    let value = fixed.or(flag.value.as_deref().filter(|_| !flag.is_value_separate));
    let renamed = value.map_or_else(|| name.to_owned(), |value| format!("{name}={value}"));
    let bundled = (!flag.bundled.is_empty()).then(|| format!("-{}", flag.bundled));
    edited[flag.index] = bundled.into_iter().chain([renamed]).map(OsString::from).collect();
}

/// One list per word, so that replacing a word keeps the indexes of the others.
fn editable(line: &[OsString]) -> Vec<Vec<OsString>> {
    line.iter().map(|word| vec![word.clone()]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Rejected, build_command, parse};

    fn split_argv(line: &str) -> Vec<OsString> {
        format!("etcdops {line}").split(' ').map(OsString::from).collect()
    }

    fn parsed(line: &str) -> String {
        match parse(&mut split_argv(line)) {
            Ok(cli) => format!("{cli:?}"),
            Err(Rejected::Parser(error)) if !error.use_stderr() => format!("{:?}", error.kind()),
            Err(rejected) => panic!("{line}: {rejected:?}"),
        }
    }

    #[test]
    fn spellings_with_the_same_meaning_parse_the_same() {
        for (typed, own) in [
            ("member list", "members"),
            ("members list", "members"),
            ("member list -w table", "members"),
            ("-w json member list", "members -o json"),
            ("member -w json list", "members -o json"),
            ("member list --write-out=json", "members -o json"),
            ("member list -wjson", "members -o json"),
            ("member list -qw json", "members -q -o json"),
            ("-w simple members", "members"),
            ("members --write-out=simple", "members"),
            ("endpoint health", "health"),
            ("endpoint status --cluster -w table", "health"),
            ("endpoint status --cluster prod", "health --cluster prod"),
            ("--endpoints=a:2379 --command-timeout 30s endpoint health", "health --endpoints a:2379 --timeout 30s"),
            (
                "-C a:1,b:1 --ca-file ca --cert-file=c --key-file k cluster-health",
                "health --endpoints a:1,b:1 --cacert ca --cert c --key k",
            ),
            ("alarm", "alarms"),
            ("alarm list", "alarms"),
            ("alarms list", "alarms"),
            ("alarm disarm --dry-run", "alarms disarm --plan"),
            ("backup list -w json", "backups list -o json"),
            ("member add etcd-4 --dry-run", "add-member etcd-4 --plan"),
            ("--cluster prod member remove 8211f1d0f64f3269", "remove-member 8211f1d0f64f3269 --cluster prod"),
            ("member update etcd-1 --peer-urls=http://a:2380", "update-member etcd-1 --peer-url http://a:2380"),
            ("members promote", "promote-member"),
            ("completion bash", "completions bash"),
            ("runs ls", "runs list"),
            ("version", "--version"),
            ("restart etcd-1 --dry-run", "restart etcd-1 --plan"),
            ("restart --dry-run etcd-1 --yes", "restart etcd-1 --plan --yes"),
            ("backups prune --dry-run", "backups prune --plan"),
            ("restart etcd-1,etcd-2", "restart etcd-1 etcd-2"),
            ("logs etcd-1,etcd-2", "logs etcd-1 etcd-2"),
            ("health --timeout 1.5s", "health --timeout 1500ms"),
            // Values are never translated.
            ("--cluster version -w json members", "members --cluster=version -o json"),
            ("backups get -w json -- --dry-run", "backups get -o json -- --dry-run"),
        ] {
            assert_eq!(parsed(typed), parsed(own), "{typed}");
        }
    }

    #[test]
    fn other_spellings_name_the_right_command() {
        for (typed, hint) in [
            ("snapshot save x.db", "etcdops backup"),
            ("--endpoints a:1 snapshot restore x.db --data-dir d", "etcdops recover --from-backup"),
            ("member add m --peer-urls=http://a:2380", "etcdops add-member"),
            ("member add m --learner", "etcdops add-member"),
            ("backups restore", "etcdops recover --from-backup"),
            ("backup restore b", "etcdops recover --from-backup"),
            ("replace", "etcdops help replace-member"),
            ("restore", "etcdops restore-keys"),
            ("add", "etcdops help add-member"),
            ("recovery", "etcdops recover"),
            ("debug", "etcdops debug-log"),
            ("get /a", "etcdops backups get"),
            ("put /a b", "etcdctl"),
            ("del /a", "etcdctl"),
            ("backup x.db", "etcdops backups copy"),
            ("backup --to x.db", "etcdops backups copy"),
            ("restart --all", "etcdops restart HOST"),
            ("logs --tail 3", "--since"),
            ("--dial-timeout 2s member list", "--timeout"),
            ("health --insecure-skip-tls-verify", "--cacert"),
            ("health --password=hunter2", "--password-file"),
        ] {
            let Err(Rejected::Spelling(failure)) = parse(&mut split_argv(typed)) else { panic!("{typed}") };
            assert!(!format!("{failure:?}").contains("hunter2"), "{failure:?}");
            assert!(failure.hint_text().unwrap().contains(hint), "{typed}: {failure:?}");
        }
    }

    /// Otherwise the command would make changes that the operator did not expect.
    #[test]
    fn dry_run_is_rejected_by_commands_without_a_plan() {
        for line in ["apply x.plan --dry-run", "runs abandon k3f9 --dry-run", "backups remove b --dry-run"] {
            assert!(parse(&mut split_argv(line)).is_err(), "{line}");
        }
    }

    #[test]
    fn no_pattern_hides_a_command_and_every_hint_is_valid() {
        let root = build_command();
        for (pattern, meaning) in patterns() {
            assert!(root.clone().try_get_matches_from(split_argv(pattern)).is_err(), "{pattern}");
            let Differs(_, hint) = meaning else { continue };
            for command in hint().commands() {
                assert!(root.clone().try_get_matches_from(command.argv()).is_ok(), "{command}");
            }
        }
    }
}
