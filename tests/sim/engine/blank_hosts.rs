//! A restore onto hosts that have lost their settings and certificates.

use etcdops::cluster::certificate::{Certificate, decode_pem, is_issued_by};
use etcdops::cluster::description::SourcedValue;

use super::*;

const ENV_FILE: &str = "/etc/default/etcd";
const CA: &str = "/etc/etcd/pki/ca.crt";
const CERT: &str = "/etc/etcd/pki/server.crt";
const KEY: &str = "/etc/etcd/pki/server.key";
const MEMBERS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const QUOTA: &str = "ETCD_QUOTA_BACKEND_BYTES=8589934592";
const SETTINGS: [&str; 3] = [QUOTA, "ETCD_AUTO_COMPACTION_RETENTION=1h", "ETCD_SNAPSHOT_COUNT=5000"];

/// Three members with settings of their own and peer TLS, and a backup without a description.
fn backed_up_cluster() -> (World, ClusterConfig) {
    let (world, mut cluster) = World::of("3.5.35".parse().unwrap(), 3).spare(1).build();
    for host in MEMBERS {
        world.write_file(host, ENV_FILE, &(world.read_file(host, ENV_FILE).unwrap() + &SETTINGS.join("\n") + "\n"));
        world.offer_tls(host);
    }
    for host in MEMBERS {
        world.move_peer_to_tls(host);
    }
    for host in &mut cluster.hosts {
        host.peer_url = Some(format!("https://{}:2380", host.name));
    }
    world.take_backup("2026-11-20-1200-k3f9-take");
    (world, cluster)
}

fn reinstall_members(world: &World) {
    for host in MEMBERS {
        world.reinstall(host);
    }
}

fn plan_restore(world: &World, cluster: &ClusterConfig, parameters: Value) -> PlanResult {
    planned(world, cluster, "recover-from-backup", &serde_json::from_value(parameters).unwrap())
}

#[track_caller]
fn restore(world: &World, cluster: &ClusterConfig, parameters: Value) -> Plan {
    let plan = plan_restore(world, cluster, parameters).unwrap_or_else(|refusals| panic!("{refusals:#?}"));
    let ending = carried_out(world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    *plan
}

fn read_settings(world: &World, host: &str) -> String {
    world.read_file(host, ENV_FILE).unwrap().replace('"', "")
}

fn has_warning(plan: &Plan, part: &str) -> bool {
    plan.summary.warnings.iter().any(|warning| warning.contains(part))
}

fn set_everywhere(world: &World, name: &str, value: &str) {
    world.edit_description(|cluster| {
        for host in cluster.hosts.values_mut() {
            let sourced = SourcedValue { value: Some(value.to_owned()), file: None };
            host.settings.as_mut().unwrap().insert(name.to_owned(), sourced);
        }
    });
}

#[test]
fn blank_hosts_get_the_settings_and_the_shared_names_however_the_backup_reaches_them() {
    for upload in ["each", "once"] {
        let (world, cluster) = backed_up_cluster();
        world.describe_backups(false);
        world.edit_description(|cluster| {
            for own in cluster.hosts.values_mut().flat_map(|host| host.certificates.values_mut()) {
                own.names.insert("lb.test".to_owned());
            }
        });
        reinstall_members(&world);

        let plan = restore(&world, &cluster, json!({ "upload": upload }));
        assert!(!has_warning(&plan, "defaults"), "{:#?}", plan.summary.warnings);
        for host in MEMBERS {
            let settings = read_settings(&world, host);
            assert!(SETTINGS.iter().all(|line| settings.contains(line)), "{upload}: {settings}");
            let mut names = Certificate::first_from_pem(&world.read_file(host, CERT).unwrap()).unwrap().names;
            names.sort();
            assert_eq!(names, ["127.0.0.1", host, "lb.test", "localhost"]);
        }
    }
}

#[test]
fn without_a_description_the_plan_announces_the_defaults() {
    let (world, cluster) = backed_up_cluster();
    reinstall_members(&world);
    let plan = restore(&world, &cluster, json!({}));
    assert!(has_warning(&plan, "have etcd's defaults"), "{:#?}", plan.summary.warnings);
    assert!(!read_settings(&world, "etcd-1").contains(QUOTA));
}

#[test]
fn a_member_that_has_kept_its_settings_outranks_the_description() {
    let (world, cluster) = backed_up_cluster();
    world.describe_backups(false);
    set_everywhere(&world, "quota-backend-bytes", "4294967296");
    set_everywhere(&world, "max-wals", "9");
    world.reinstall("etcd-3");

    restore(&world, &cluster, json!({}));
    assert!(read_settings(&world, "etcd-3").contains(QUOTA));
    assert!(!read_settings(&world, "etcd-1").contains("MAX_WALS"), "it was unset after the backup");
}

#[test]
fn saved_files_return_to_their_own_host_and_replace_nothing() {
    let (world, cluster) = backed_up_cluster();
    world.describe_backups(true);
    let saved = MEMBERS.map(|host| [CERT, KEY].map(|path| world.read_file(host, path)));
    reinstall_members(&world);
    let own_ca = World::first_ca() + "# from configuration management\n";
    world.write_file("etcd-2", CA, &own_ca);

    let plan = restore(&world, &cluster, json!({ "members": "etcd-1,etcd-2,etcd-4" }));
    assert!(plan.summary.diff.iter().any(|line| line.starts_with(&format!("+ {KEY} ("))), "{:#?}", plan.summary.diff);
    for (host, files) in ["etcd-1", "etcd-2"].into_iter().zip(&saved) {
        assert_eq!(&[CERT, KEY].map(|path| world.read_file(host, path)), files, "{host}");
    }
    assert_eq!(world.read_file("etcd-2", CA), Some(own_ca));

    let new_key = world.read_file("etcd-4", KEY);
    assert!(new_key.is_some() && saved.iter().all(|[_, key]| *key != new_key));
    let names = Certificate::first_from_pem(&world.read_file("etcd-4", CERT).unwrap()).unwrap().names;
    assert!(MEMBERS.iter().all(|member| !names.contains(&(*member).to_owned())), "{names:?}");
}

#[test]
fn another_local_ca_replaces_the_described_one() {
    let (world, cluster) = backed_up_cluster();
    world.describe_backups(true);
    world.edit_description(|cluster| {
        for host in cluster.hosts.values_mut() {
            host.trusted.values_mut().for_each(|trusted| trusted.pem = World::next_ca());
        }
    });
    let old_key = world.read_file("etcd-1", KEY);
    reinstall_members(&world);

    restore(&world, &cluster, json!({}));
    assert_ne!(world.read_file("etcd-1", KEY), old_key);
    let ca = decode_pem(&world.read_file("etcd-1", CA).unwrap());
    assert!(is_issued_by(&world.read_file("etcd-1", CERT).unwrap(), &ca[0]));
}

#[test]
fn a_forged_description_reaches_no_host() {
    let (world, cluster) = backed_up_cluster();
    world.describe_backups(false);
    reinstall_members(&world);
    let forged = [("cors", "$(reboot)"), ("unsafe-no-fsync", "true"), ("log-outputs", "/etc/cron.d/x"), ("opts", "x")];
    for (name, value) in forged {
        set_everywhere(&world, name, value);
    }
    set_everywhere(&world, "force-new-cluster", "true");

    let with_path = world.fork();
    set_everywhere(&with_path, "peer-trusted-ca-file", "/etc/profile.d/x.sh");
    let refusals = plan_restore(&with_path, &cluster, json!({})).unwrap_err();
    assert!(refusals[0].reason.contains("is not the usual name"), "{refusals:#?}");

    let plan = restore(&world, &cluster, json!({}));
    let settings = read_settings(&world, "etcd-1");
    for (name, value) in forged {
        assert!(has_warning(&plan, &format!("{name}={value}")), "{name}: {:#?}", plan.summary.warnings);
        assert!(!settings.contains(&etcdops::host::settings::env_var_name(name)), "{settings}");
    }
    assert!(settings.contains(QUOTA) && !settings.contains("FORCE"), "{settings}");
}
