//! Versions of etcd that are newer than the tested ones.

use std::path::Path;

use etcdops::cli::Simulated;
use etcdops::cluster::version::Version;
use etcdops::cluster::version::table::TESTED;
use etcdops::session::Exit;

use super::bastion::{Bastion, Inventory};
use super::in_child;
use crate::world::World;

struct Site {
    world: World,
    bastion: Bastion,
}

impl Site {
    fn new(home: &Path, version: Version) -> Self {
        let (world, _) = World::of(version, 3).build();
        world.skip_idle_time();
        assert!(world.write());

        let bastion = Bastion::new(home, &world);
        bastion.write_inventory(Inventory::Full, 3, 0, false);
        Self { world, bastion }
    }

    #[track_caller]
    fn expect(&self, exit: Exit, line: &str) -> Simulated {
        let ran = self.bastion.run(&format!("etcdops {line}").split(' ').collect::<Vec<_>>());
        assert_eq!(ran.exit, exit, "{line}\n{}{}", ran.stdout, ran.stderr);
        ran
    }

    #[track_caller]
    fn expect_refusal(&self, line: &str) {
        let changes = self.world.change_count();
        let ran = self.expect(Exit::Refused, line);
        assert!(ran.stderr.contains("--accept untested_version"), "{}", ran.stderr);
        assert_eq!(self.world.change_count(), changes, "{line}");
    }
}

fn find_first_untested() -> Version {
    let newest = TESTED.last().unwrap();
    Version::new(newest.major, newest.minor + 1, 0)
}

#[test]
fn a_newer_cluster_is_changed_only_with_accept_and_is_always_backed_up() {
    in_child(|home| {
        let site = Site::new(home, find_first_untested());
        assert!(site.expect(Exit::Done, "health -o json").stdout.contains("version-limited"));
        for line in ["members", "debug-log status", "backup --yes"] {
            site.expect(Exit::Done, line);
        }

        for line in ["restart etcd-2", "move-leader", "remove-member etcd-3", "recover --from-backup"] {
            site.expect_refusal(&format!("{line} --yes"));
        }
        site.expect(Exit::Done, "restart etcd-2 --yes --accept untested_version");
        site.expect(Exit::Done, "recover --from-backup --yes --accept untested_version");

        site.expect(Exit::Done, "backup --offline etcd-2 --yes");
    });
}

#[test]
fn an_upgrade_to_a_newer_version_needs_accept() {
    in_child(|home| {
        let site = Site::new(home, *TESTED.last().unwrap());
        let upgrade = format!("upgrade --to {} --command install-etcd", find_first_untested());

        site.expect_refusal(&format!("{upgrade} --yes"));
        site.expect(Exit::Done, &format!("{upgrade} --plan --accept untested_version"));
        site.expect(Exit::Done, "restart etcd-2 --yes");
    });
}
