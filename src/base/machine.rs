//! The machine that runs etcdops.
//!
//! Features that need Linux test for `/proc` at run time. A test on Linux can therefore hide it and run the code that macOS uses.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};

use super::hash::sha256_hex;

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// A feature that has no safe equivalent on this machine.
#[derive(Debug, thiserror::Error)]
#[error("{0} needs Linux with /proc")]
pub struct NeedsLinux(&'static str);

impl NeedsLinux {
    pub const HINT: &str = "run the same command on a Linux machine";
}

pub fn has_proc() -> bool {
    Path::new("/proc/self/fd").is_dir()
}

pub fn require_linux(feature: &'static str) -> Result<(), NeedsLinux> {
    if has_proc() { Ok(()) } else { Err(NeedsLinux(feature)) }
}

pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// The ID of this machine. In a container, `/etc/machine-id` is often empty.
pub fn id() -> String {
    read_first_id(&["/etc/machine-id", BOOT_ID].map(Path::new))
}

/// On Linux, this changes with each boot, so it also distinguishes the clones of a machine. It may end with a line feed.
pub fn boot_id() -> String {
    fs::read_to_string(BOOT_ID).unwrap_or_else(|_| derive_id())
}

fn read_first_id(files: &[&Path]) -> String {
    let texts = files.iter().filter_map(|file| fs::read_to_string(file).ok());
    texts.map(|text| text.trim().to_owned()).find(|text| !text.is_empty()).unwrap_or_else(derive_id)
}

/// The host name is not enough, because laptops share default names.
fn derive_id() -> String {
    let home = std::env::home_dir().and_then(|home| home.metadata().ok());
    let home = home.map(|home| (home.ino(), home.created().ok()));
    sha256_hex(format!("{} {home:?}", host_name()).as_bytes())[..32].to_owned()
}

/// Whether any account has a process with this ID. A zombie counts.
pub fn has_process(pid: u32) -> bool {
    i32::try_from(pid).ok().and_then(Pid::from_raw).is_some_and(|pid| test_kill_process(pid) != Err(Errno::SRCH))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::files::write_private;

    #[test]
    fn an_empty_machine_id_does_not_count() {
        let directory = tempfile::tempdir().unwrap();
        let (empty, boot) = (directory.path().join("machine-id"), directory.path().join("boot_id"));
        write_private(&empty, b"\n").unwrap();
        write_private(&boot, b"1f2e\n").unwrap();
        assert_eq!(read_first_id(&[&empty, &boot]), "1f2e");
        assert_eq!(read_first_id(&[&empty]), derive_id());
    }
}
