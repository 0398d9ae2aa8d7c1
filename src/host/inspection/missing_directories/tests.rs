use super::super::parse_service;
use super::*;

const UNIT: &str = "/etc/systemd/system/etcd.service";

/// A stopped unit with these lines, on a host that reports these further records.
fn service_state_on(host: &Host, lines: &str, records: &[(&str, &str)]) -> (ServiceState, Frame) {
    let user = lines.lines().find(|line| line.starts_with("User=")).unwrap_or_default();
    let show = format!("LoadState=loaded\nActiveState=inactive\nFragmentPath={UNIT}\n{user}");
    let part = format!("{UNIT}\n[Service]\n{lines}\n");
    let usual = [
        ("show", show.as_str()),
        ("part", part.as_str()),
        ("hostname", "h"),
        ("places_tested", "yes"),
        ("access_tested", "yes"),
        ("programs_now", "20000000 1:2:3:4 /usr/bin/etcd"),
    ];
    let mut text = String::new();
    for (key, value) in usual.iter().chain(records) {
        text.push_str(&format!("{key}:{}\n{value}\n", value.len()));
    }
    let frame = Frame::parse(format!("{text}end x 0\n").as_bytes(), "x").unwrap();
    (parse_service(host, &frame), frame)
}

fn service_state(lines: &str, records: &[(&str, &str)]) -> ServiceState {
    service_state_on(&Host::named("h"), lines, records).0
}

/// The record of a path on the root file system.
fn place(path: &str, existing: &str) -> String {
    format!("{path}\n{path}\n{existing}\n/\n")
}

fn created(service: &ServiceState) -> Vec<(&str, bool)> {
    service.storage.directories.to_create().iter().map(|one| (one.path.as_str(), one.is_private)).collect()
}

#[test]
fn the_default_data_directory_is_in_the_working_directory() {
    for (lines, data) in [
        ("WorkingDirectory=/srv/e/\nExecStart=/usr/bin/etcd --name %H", Some("/srv/e/h.etcd")),
        ("WorkingDirectory=/srv/e\nExecStart=/usr/bin/etcd --data-dir ./data/", Some("/srv/e/data")),
        ("ExecStart=/usr/bin/etcd", Some("/default.etcd")),
        ("WorkingDirectory=~\nExecStart=/usr/bin/etcd", None),
        ("WorkingDirectory=/srv/e\nExecStart=/usr/bin/etcd --name %m", None),
        ("WorkingDirectory=/srv/e\nExecStart=/bin/sh -c 'cd /data; exec /usr/bin/etcd'", None),
    ] {
        let service = service_state(lines, &[]);
        assert_eq!(service.storage.data_dir.as_deref(), data, "{lines}");
        assert_eq!(service.start_environment.data_dir.map(|next| next.path).as_deref(), data, "{lines}");
    }
    let host = Host { data_dir: Some("/listed".to_owned()), ..Host::named("h") };
    assert_eq!(service_state_on(&host, "ExecStart=/usr/bin/etcd", &[]).0.storage.data_dir.as_deref(), Some("/listed"));
}

#[test]
fn a_directory_is_created_only_if_the_unit_cannot_start_without_it() {
    let start = "ExecStart=/usr/bin/etcd --data-dir /var/lib/etcd";
    let gone = place("/var/lib/etcd", "/var/lib");
    let closed = [("place", gone.as_str()), ("closed", "/var/lib/etcd"), ("closed_around", "/var/lib/etcd")];
    for (lines, is_created) in [
        ("", false),
        ("WorkingDirectory=/var/lib/etcd", true),
        ("ReadWritePaths=-/var/lib/etcd", true),
        ("User=etcd", true),
        ("User=etcd\nStateDirectory=etcd\nWorkingDirectory=/var/lib/etcd", false),
    ] {
        let records = if lines == "User=etcd" { &closed[..] } else { &closed[..1] };
        let service = service_state(&format!("{start}\n{lines}"), records);
        assert_eq!(created(&service), Vec::from_iter(is_created.then_some(("/var/lib/etcd", true))), "{lines}");
        assert_eq!(service.storage.create_data_error, None, "{lines}");
    }
}

#[test]
fn only_the_directories_of_etcd_belong_to_its_user() {
    let (data, wal) = (place("/data/etcd/default", "/"), place("/fast/a/wal", "/"));
    let records = [
        ("place", data.as_str()),
        ("place", wal.as_str()),
        ("closed", "/data/etcd/default"),
        ("closed", "/fast/a/wal"),
        ("closed_around", "/fast/a/wal"),
    ];
    let service = service_state(
        "User=etcd\nExecStart=/usr/bin/etcd --data-dir /data/etcd/default --wal-dir /fast/a/wal",
        &records,
    );
    let expected =
        [("/data", false), ("/data/etcd", true), ("/data/etcd/default", true), ("/fast", false), ("/fast/a", true)];
    assert_eq!(created(&service), expected);
    assert_eq!(service.storage.create_data_error, None);
}

#[test]
fn nothing_is_created_in_place_of_a_volume() {
    let unit = |path: &str| format!("WorkingDirectory={path}\nExecStart=/usr/bin/etcd --data-dir {path}");
    let (declared, usual) = (place("/data/etcd", "/data"), place("/mnt/disk/etcd", "/mnt/disk"));
    let linked = "/data/etcd\n/disk/etcd\n/data\n\n/disk";
    for (path, records, expected) in [
        ("/data/etcd", &[("place", &*declared), ("unmounted", "/etc/fstab\n/data")][..], "`mount /data`"),
        ("/data/etcd", &[("place", &*declared), ("unmounted", "/etc/data.mount\n/data")][..], "start data.mount"),
        ("/mnt/disk/etcd", &[("place", &*usual)][..], "-o etcd /mnt/disk/etcd"),
        ("/data/etcd", &[("place", linked)][..], "-o etcd /disk`"),
    ] {
        let service = service_state(&unit(path), records);
        assert_eq!(created(&service), []);
        let remedy = service.storage.directories.obstacle.unwrap().remedy("etcd");
        assert!(remedy.contains(expected), "{remedy}");
    }
    let unrelated = service_state(&unit("/data/etcd"), &[("place", &declared), ("unmounted", "/etc/fstab\n/dat")]);
    assert_eq!(created(&unrelated), [("/data/etcd", true)]);
}

#[test]
fn other_paths_of_the_unit_are_requested_and_a_file_is_not_created() {
    let lines = "ReadWritePaths=/var/log/etcd.log -/opt/x\nExecStart=/usr/bin/etcd --data-dir /data";
    let host = Host::named("h");
    let (service, frame) = service_state_on(&host, lines, &[]);
    assert_eq!(list_untested_paths(&host, &service, &frame), ["m/var/log/etcd.log"]);
    let service = service_state(lines, &[("place", &place("/var/log/etcd.log", "/var/log"))]);
    assert!(matches!(service.storage.directories.obstacle, Some(DirectoryObstacle::UnknownKind { .. })));
}
