//! The advice after etcd has rejected a login. `health`, `backup` and `recover` give the same.

use crate::base::hint::{Hint, etcdops};

/// The name for `--accept`.
pub const ROOT_ROLE: &str = "root_role";
pub const HAS_ROOT_ROLE: &str = "the etcd user has the root role after the restore";

/// How to log in, and how to regain access if that is impossible.
pub fn login_hint() -> Hint {
    Hint::text("Authenticate with --user and --password-file, or with --cert and --key.").line(lost_password_hint())
}

/// How to regain access with root on the hosts.
pub fn lost_password_hint() -> Hint {
    Hint::when("If the root password is lost", etcdops("recover").args(["--from-copy", "--disable-auth"]))
}
