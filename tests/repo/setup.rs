//! `tests/setup try` on a machine without apt, dpkg or sudo.

use std::os::unix::fs::symlink;
use std::process::Command;

use super::docs::top;
use crate::support::lab::Finished;

#[test]
fn make_try_uses_the_tools_on_the_path_or_names_their_packages() {
    let path = tempfile::tempdir().unwrap();
    let link = |name: &str, target: &str| symlink(format!("/usr/bin/{target}"), path.path().join(name)).unwrap();
    for tool in ["dirname", "sed"] {
        link(tool, tool);
    }
    for tool in ["cargo", "cc", "protoc"] {
        link(tool, "true");
    }
    let run = || {
        Finished::from(Command::new(top().join("tests/setup")).arg("try").env("PATH", path.path()).output().unwrap())
    };
    let refused = run();
    assert!(refused.code == Some(1) && refused.stderr.ends_with("dnf install etcd\n"), "{refused:#?}");
    link("etcd", "true");
    run().expect_success();
}
