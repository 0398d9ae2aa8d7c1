//! An executable that stands in for etcd. etcdops never runs a script as a temporary etcd.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

const SOURCE: &str = r#"
#include <string.h>
#include <unistd.h>

int main(int count, char **arguments) {
    char path[4096] = {0};
    if (readlink("/proc/self/exe", path, sizeof path - 4) < 0) return 126;
    execv(strcat(path, ".sh"), arguments);
    return 127;
}
"#;

/// Builds an executable that runs the script `PATH.sh` next to it. It is static, so that it also runs on a lab host.
#[expect(clippy::disallowed_methods, reason = "the C compiler is Rust's linker, so every build machine has it")]
pub fn build(path: &Path) {
    let mut compiler =
        Command::new("cc").args(["-static", "-x", "c", "-", "-o"]).arg(path).stdin(Stdio::piped()).spawn().unwrap();
    compiler.stdin.take().unwrap().write_all(SOURCE.as_bytes()).unwrap();
    assert!(compiler.wait().unwrap().success());
}
