//! All commands parse `--old-data-to` alike, before they contact anything.

use crate::support::cli::Cli;

#[test]
fn an_invalid_place_is_a_usage_error() {
    let cli = Cli::new();
    for command in ["recover --from-backup", "replace-member etcd-1", "add-member etcd-4", "converge", "clean"] {
        for place in ["", "backup", "etcd-1:srv", ":/srv"] {
            let arguments: Vec<&str> = command.split(' ').chain(["--old-data-to", place]).collect();
            let _ = cli.run(arguments).code(2).stderr_contains(&["--old-data-to", "expected HOST:PATH"]);
        }
    }
}
