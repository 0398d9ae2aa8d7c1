//! A snapshot that was copied with authentication disabled, restored on every version of etcd.

use std::fs::File;

use etcdops::etcd_files::disable_auth::disable_auth;
use etcdops::etcd_files::source::FileSource;

use crate::etcd::backups_boot::serving;
use crate::etcd::salvage::{keys, restored};

/// Logins compute a password hash, which is slow on a busy machine.
const SLOW: [&str; 2] = ["--dial-timeout=60s", "--command-timeout=60s"];

#[test]
fn every_version_keeps_its_data_and_accepts_a_new_root_password() {
    for version in ["3.3.25", "3.4.23", "3.5.35", "3.6.16", "3.7.3"] {
        let mut etcds = serving(version, &[]);
        for command in [
            "put first 2",
            "lease grant 3600",
            "role add reader",
            "role grant-permission reader read first",
            "user add app:secret",
            "user grant-role app reader",
            "user add root:lost",
        ] {
            etcds.control(0, &SLOW.into_iter().chain(command.split(' ')).collect::<Vec<_>>());
        }
        let known = keys(&etcds.url(0));
        etcds.control(0, &["auth", "enable"]);
        let (saved, copy) = (etcds.path("saved.db"), etcds.path("no-auth.db"));
        etcds.control(0, &[SLOW[0], SLOW[1], "--user", "root:lost", "snapshot", "save", saved.to_str().unwrap()]);
        etcds.kill(0);

        disable_auth(&FileSource::new(File::open(saved).unwrap()).unwrap(), File::create_new(&copy).unwrap()).unwrap();
        assert!(restored(&mut etcds, version, &copy) == known, "{version}");
        assert_eq!(etcds.control(0, &["get", "first", "--rev=2", "--print-value-only"]).trim(), "1", "{version}");
        assert!(etcds.control(0, &["lease", "list"]).contains("found 1 lease"), "{version}");

        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let mut client = etcd_client::Client::connect([etcds.url(0)], None).await.unwrap();
            client.user_change_password("root", "new").await.unwrap();
        });
        etcds.control(0, &["auth", "enable"]);
        let may = |user: &str, words: &[&str]| {
            etcds.etcdctl(0, &[&SLOW[..], &["--user", user], words].concat()).status.success()
        };
        assert!(may("root:new", &["put", "first", "3"]) && !may("root:lost", &["get", "first"]), "{version}");
        assert!(may("app:secret", &["get", "first"]) && !may("app:secret", &["put", "first", "4"]), "{version}");
    }
}
