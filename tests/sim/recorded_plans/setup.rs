//! The changes with which a scenario in a YAML file prepares its world and its inventory.

use std::time::Duration;

use etcdops::cluster::host::{Clients, ClusterConfig, Install};
use etcdops::cluster::statefulset::StatefulSet;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::world::{BINARY_DIR, World};

const ENV_FILE: &str = "/etc/default/etcd";

/// Applies a change such as `stop_etcd etcd-3`. Most are methods of [`World`] with their arguments.
pub fn apply_change(change: &str, world: &World, cluster: &mut ClusterConfig) {
    let words: Vec<&str> = change.split_whitespace().collect();
    match words[..] {
        // Hosts and their network.
        ["destroy_host", host] => world.destroy_host(host),
        ["cut_from_bastion", host] => world.cut_from_bastion(host),
        ["isolate_from_peers", host] => world.isolate_from_peers(host),
        ["close_client_port", host] => world.close_client_port(host),
        ["make_dir", host, path] => world.make_dir(host, path),
        ["add_disk", host, path, free] => world.add_disk(host, path, free.parse().unwrap()),
        ["remove_tools", host] => world.remove_tools(host),
        ["leave_frozen", host] => world.leave_frozen(host),
        ["add_control_planes"] => world.add_control_planes(),
        ["advance", seconds] => world.advance(Duration::from_secs(seconds.parse().unwrap())),

        // Services and their settings.
        ["stop_etcd", host] => world.stop_etcd(host),
        ["start_etcd", host] => world.start_etcd(host),
        ["kill_etcd", host] => world.kill_etcd(host),
        ["fence", host] => world.fence(host),
        ["mask_unit", host] => world.mask_unit(host),
        ["remove_unit", host] => world.remove_unit(host),
        ["configure_joiner", host] => world.configure_joiner(host),
        ["configure_force_new_cluster", host] => world.configure_force_new_cluster(host, true),
        ["configure", host, assignment] => {
            let text = world.read_file(host, ENV_FILE).unwrap_or_default();
            world.write_file(host, ENV_FILE, &format!("{text}{assignment}\n"));
        }
        ["install_version", host, version] => world.install_version(host, version.parse().unwrap()),
        ["enable_debug_log", host] => world.enable_debug_log(host, Duration::from_hours(24)),
        ["enable_tls", days] => world.enable_tls(days.parse().unwrap()),
        ["enable_auto_tls"] => world.enable_auto_tls(),
        ["remove_certificates", host] => world.remove_certificates(host),
        ["trust_next_ca"] => world.trust_next_ca(),

        // Members.
        ["add_voter", host] => world.join(host, false),
        ["add_learner", host] => world.join(host, true),
        ["add_unstarted_member", host] => world.add_unstarted_member(host),
        ["remove_by_hand", host] => world.remove_by_hand(host),
        ["rename_member", host, name] => world.rename_member(host, name),
        ["make_leader", host] => world.make_leader(host),
        ["start_own_cluster", host] => world.start_own_cluster(host),

        // Data.
        ["wipe_data", host] => world.wipe_data(host),
        ["move_data_aside", host] => world.move_data_aside(host),
        ["clone_data", host, from] => world.clone_data(host, from),
        ["corrupt", host] => world.corrupt(host),
        ["damage_wal", host] => world.damage_wal(host),
        ["purge_wal", host] => world.purge_wal(host),
        ["raise_alarm", host, alarm] => world.raise_alarm(host, alarm),
        ["write"] => assert!(world.write(), "the cluster accepts no write"),
        ["write_on_leader", host] => assert!(world.write_on_leader(host).is_some(), "{host} accepts no write"),
        ["grow_history", bytes] => world.grow_history(bytes.parse().unwrap()),
        ["compact"] => world.compact(),
        ["add_v2_data"] => world.add_v2_data(),
        ["serve_v2_data"] => world.serve_v2_data(),
        ["add_patroni_data"] => world.add_patroni_data(),
        ["add_kubernetes_data"] => world.add_kubernetes_data(),

        // Backups.
        ["take_backup", name] => world.take_backup(name),
        ["take_offline_backup", name, host] => world.take_offline_backup(name, host),
        ["lose_keys", count, backup] => world.lose_keys(count.parse().unwrap(), backup),
        ["edit_backup", field, json] => world.change_backups(|all| set_field(&mut all[0].manifest, field, json)),

        // The inventory.
        ["forget_host", name] => cluster.hosts.retain(|host| host.name != name),
        ["edit_host", name, field, json] => {
            set_field(cluster.hosts.iter_mut().find(|host| host.name == name).unwrap(), field, json);
        }
        ["edit_inventory", field, json] => set_field(cluster, field, json),
        ["install_from_directory"] => cluster.install = Some(Install::Binaries(BINARY_DIR.to_owned())),
        ["use_statefulset"] => cluster.statefulset = Some(StatefulSet::default()),
        ["add_clients"] => {
            cluster.clients = Some(Clients { stop: "stop".to_owned(), start: "start".to_owned(), check: None });
        }

        _ => panic!("unknown change `{change}`"),
    }
}

/// Sets a field in the serialized form of a value.
fn set_field<T: Serialize + DeserializeOwned + PartialEq>(value: &mut T, name: &str, json: &str) {
    let mut tree = serde_json::to_value(&*value).unwrap();
    tree[name] = serde_json::from_str(json).unwrap();

    let edited = serde_json::from_value(tree).unwrap();
    assert!(*value != edited, "setting `{name}` changes nothing");
    *value = edited;
}
