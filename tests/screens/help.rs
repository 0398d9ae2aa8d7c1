//! The help of every command, the help topics, and usage errors.

use clap::Command;

use crate::support::cli::Cli;

fn terminal() -> Cli {
    let mut cli = Cli::new();
    cli.set("COLUMNS", "80");
    cli
}

/// The output of a help command, which must fit in 80 columns.
fn help(cli: &Cli, line: &str) -> String {
    let screen = cli.run(line.split(' ')).code(0).stderr("").stdout;
    for row in screen.lines() {
        assert!(row.chars().count() <= 80, "{line}: {row}");
    }
    screen
}

fn visible(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|inner| !inner.is_hide_set())
}

#[test]
fn overview() {
    let cli = terminal();
    let screen = help(&cli, "--help");
    assert!(screen.lines().count() <= 65, "{screen}");
    assert!(!screen.contains("\n   "), "a summary wraps:\n{screen}");
    assert_eq!(help(&cli, "-h"), screen);
    assert_eq!(help(&cli, "help"), screen);
    insta::assert_snapshot!(screen);
}

#[test]
fn topics() {
    let cli = terminal();
    insta::assert_snapshot!("exit_codes", help(&cli, "help exit-codes"));
    insta::assert_snapshot!("flags", help(&cli, "help flags"));
}

#[test]
fn commands() {
    let cli = terminal();
    let mut screens = Vec::new();
    for command in visible(&etcdops::cli::command()) {
        let name = command.get_name();
        let inner = visible(command).map(|inner| format!("{name} {}", inner.get_name()));
        for path in [name.to_owned()].into_iter().chain(inner) {
            let screen = help(&cli, &format!("help {path}"));
            assert_eq!(help(&cli, &format!("--cluster prod {path} --help")), screen);
            assert!(!screen.contains("--password-file"), "{path} repeats the global flags");
            screens.push(format!("$ etcdops help {path}\n{screen}"));
        }
    }
    insta::assert_snapshot!(screens.join("\n"));
}

#[test]
fn the_short_help_of_recover_fits_on_one_screen() {
    let screen = help(&terminal(), "recover -h");
    assert!(screen.lines().count() < 24, "{screen}");
    insta::assert_snapshot!("recover_short", screen);
}

/// Each command line with its error.
fn errors(cli: &Cli, lines: &[&str]) -> String {
    let screen = |line: &&str| format!("$ etcdops {line}\n{}", cli.run(line.split(' ')).code(2).stdout("").stderr);
    lines.iter().map(screen).collect::<Vec<_>>().join("\n")
}

#[test]
fn usage_errors() {
    let lines = [
        "helth",
        "backu",
        "frobnicate",
        "backups lst",
        "backups remote",
        "help exitcodes",
        "help recover now",
        "health --timout 3s",
        "health --bogus",
        "health etcd-1",
        "health --timeout 5",
        "health --timeout",
        "health -w fields",
        "health --deep --watch",
        "health --deep=yes",
        "health --timeout 1s --command-timeout 2s",
        "--yes restart etcd-1",
        "apply restart.plan --dry-run",
        "defrag --min-gain 101",
        "upgrade",
        "recover --logical",
        "recover --force-new-clustr",
        "members -o prometheus",
        "restart etcd-1 --no-ssh",
        "config",
    ];
    insta::assert_snapshot!(errors(&terminal(), &lines));
}

#[test]
fn etcdctl_spellings() {
    let lines = [
        "snapshot save backup.db",
        "snapshot restore backup.db",
        "snapshot status backup.db",
        "member add etcd-4 --peer-urls=https://etcd-4:2380",
        "member",
        "endpoint hashkv",
        "replace",
        "restore",
        "backups restore",
        "recovery",
        "debug",
        "compact 42",
        "get /a",
        "put /a b",
        "backup backup.db",
        "backup --to backup.db",
        "restart --all",
        "logs --tail 3",
        "health --dial-timeout 2s",
        "health --insecure-skip-tls-verify",
        "health --password secret",
    ];
    insta::assert_snapshot!(errors(&terminal(), &lines));
}

#[test]
fn settings_errors() {
    let cli = terminal();
    let inventory =
        "clusters:\n  prod: {endpoints: ['http://127.0.0.1:1']}\n  test: {endpoints: ['http://127.0.0.1:2']}\n";
    cli.write("etcdops.yaml", inventory);
    let lines = [
        "members",
        "members --cluster prd",
        "members --config missing.yaml",
        "members --endpoints 127.0.0.1:1 --discovery-srv example.test",
        "members --cluster prod --cert client.crt",
        "members --cluster prod --user root:secret",
        "members --cluster prod --password-file password",
        "members --cluster prod --timeout 0s",
    ];
    insta::assert_snapshot!(errors(&cli, &lines));
}
