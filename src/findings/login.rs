//! The advice after etcd has rejected a login. `health`, `backup` and `recover` give the same.

use crate::base::hint::{Hint, etcdops};
use crate::base::quote::{join, quote};
use crate::cluster::host::ClusterConfig;

/// Stands for the user of the client certificate where its file cannot be read, as in the planner.
pub const COMMON_NAME: &str = "COMMON_NAME";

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

/// Why etcd denies the root role to a client whose login it has not rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingGrant {
    /// The common name of the client certificate is no etcd user.
    User,
    Role,
}

/// How to give `user` the root role without an outage. `host`: a member that responds.
pub fn grant_root_hint(missing: MissingGrant, user: &str, cluster: &ClusterConfig, host: Option<&str>) -> Hint {
    let etcdctl = format!("{} --user=root", join(etcdctl_argv(cluster, host)));
    let user = quote(user);

    let first = match missing {
        MissingGrant::User => Hint::repair(format!("Create the etcd user {user}, and grant it the root role:"))
            .line(Hint::repair(format!("{etcdctl} user add {user} --no-password"))),
        MissingGrant::Role => Hint::repair(format!("Log in as a user with the root role, or grant it to {user}:")),
    };
    first.line(Hint::repair(format!("{etcdctl} user grant-role {user} root")))
}

/// etcdctl with the endpoint and certificates of a member, and without a user.
pub fn etcdctl_argv(cluster: &ClusterConfig, host: Option<&str>) -> Vec<String> {
    let host = host.and_then(|name| cluster.host(name));
    let endpoint = host.and_then(|host| host.client_url.as_ref()).or(cluster.endpoints.first());
    let tls = host.map_or(&cluster.tls, |host| cluster.tls_for(host));

    let mut argv = vec!["etcdctl".to_owned()];
    if let Some(url) = endpoint {
        argv.push(format!("--endpoints={url}"));
    }
    for (flag, file) in [("cacert", &tls.ca), ("cert", &tls.cert), ("key", &tls.key)] {
        if let Some(file) = file {
            argv.push(format!("--{flag}={}", file.display()));
        }
    }
    argv
}
