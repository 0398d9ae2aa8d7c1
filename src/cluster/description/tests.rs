use super::*;

/// A description as this format has been stored. Never edit it.
const STORED: &str = r#"{
  "schema": "etcdops/host/v1",
  "at": "2027-01-04T09:30:00Z",
  "version": "3.5.35",
  "settings": {
    "initial-cluster-state": {"value": "new", "file": "/etc/default/etcd"},
    "initial-cluster-token": {"value": null, "file": "/etc/default/etcd"},
    "max-txn-ops": {"value": "512", "file": "/etc/default/etcd"},
    "name": {"value": "etcd-1", "file": "/etc/default/etcd"}
  },
  "unit": {"User": {"value": "etcd", "file": "/lib/systemd/system/etcd.service"}},
  "environment": {},
  "directories": {
    "/var/lib/etcd/default": {
      "link": null,
      "mount": {"point": "/var/lib/etcd", "source": "/dev/sdb", "file_system": "ext4"},
      "owner": "etcd:etcd",
      "mode": "700"
    }
  },
  "addresses": ["10.0.0.1"],
  "peers": {"etcd-2": "10.0.0.2"},
  "certificates": {
    "peer-cert-file": {
      "path": "/pki/peer.crt",
      "subject": "etcd-1",
      "issuer": {"name": "etcd-ca", "key_id": "0a1b2c3d"},
      "names": ["10.0.0.1", "etcd-1"],
      "usages": ["serverAuth", "clientAuth"]
    }
  },
  "trusted": {"peer-trusted-ca-file": {"path": "/pki/ca.crt", "cas": [{"name": "etcd-ca", "key_id": "0a1b2c3d"}]}}
}"#;

fn stored() -> HostDescription {
    serde_json::from_str(STORED).unwrap()
}

fn edited(old: &str, new: &str) -> HostDescription {
    assert!(STORED.contains(old), "{old}");
    serde_json::from_str(&STORED.replace(old, new)).unwrap()
}

#[test]
fn the_stored_format_is_read_and_written_completely() {
    assert!(stored().has_known_format());
    assert_eq!(serde_json::to_value(stored()).unwrap(), serde_json::from_str::<serde_json::Value>(STORED).unwrap());
    assert!(!edited("host/v1", "host/v2").has_known_format());
}

#[test]
fn each_change_is_named_with_its_repair() {
    for (old, new, text, repair) in [
        ("3.5.35", "3.4.1", "the version of etcd is 3.4.1. It was 3.5.35 on Jan 4 09:30 UTC", "install etcd 3.5.35"),
        ("512", "1", "max-txn-ops is 1 (/etc/default/etcd). It was 512", "set max-txn-ops to 512 in /etc/default/etcd"),
        (
            r#""environment": {}"#,
            r#""environment": {"HTTP_PROXY": {"value": null, "file": "/env"}}"#,
            "HTTP_PROXY is set (/env). It was not set",
            "remove HTTP_PROXY from /env",
        ),
        (
            r#""/var/lib/etcd","#,
            r#""/","#,
            "/var/lib/etcd is no longer a mount",
            "mount the data volume at /var/lib/etcd",
        ),
        ("etcd:etcd", "root:root", "is root:root. It was etcd:etcd", "run `chown -R etcd:etcd /var/lib/etcd/default/`"),
        (r#""10.0.0.2""#, "null", "etcd-2 does not resolve", "make etcd-2 resolve to 10.0.0.2 in /etc/hosts or DNS"),
        (r#", "clientAuth""#, "", "/pki/peer.crt lacks clientAuth", "reissue /pki/peer.crt with clientAuth"),
        (
            r#"0a1b2c3d"}]"#,
            r#"ffffffff"}]"#,
            "etcd-1 trusts another CA than on Jan 4",
            "put the CA `etcd-ca` (key ID 0a1b2c3d) into /pki/ca.crt",
        ),
    ] {
        let found = compare_with_earlier("etcd-1", &edited(old, new), &stored());
        let [difference] = found.as_slice() else { panic!("{found:#?}") };
        assert!(difference.is_suspect && summarize(&found)[0].contains(text), "{:?}", summarize(&found));
        assert_eq!(difference.describe_repair(), repair);
    }
}

#[test]
fn an_unknown_part_is_never_a_difference() {
    let unknown = HostDescription::new(stored().at);
    assert_eq!(compare_with_earlier("etcd-1", &unknown, &stored()), []);
    assert_eq!(compare_with_earlier("etcd-1", &stored(), &unknown), []);
    assert_eq!(compare_with_hosts("etcd-1", &stored(), &[]), []);
    assert_eq!(compare_with_earlier("etcd-1", &edited(r#""0a1b2c3d"},"#, "null},"), &stored()), []);
}

#[test]
fn values_that_differ_by_design_are_left_out() {
    assert_eq!(compare_with_earlier("etcd-1", &edited(r#""new""#, r#""existing""#), &stored()), []);
    assert_eq!(compare_with_earlier("etcd-1", &edited("/dev/sdb", "/dev/sdc"), &stored()), []);

    let (second, third) = (edited("etcd-1", "etcd-2"), edited("etcd-1", "etcd-3"));
    assert_eq!(compare_with_hosts("etcd-1", &stored(), &[("etcd-2", &second)]), []);
    assert_eq!(compare_with_hosts("etcd-1", &stored(), &[("etcd-2", &second), ("etcd-3", &third)]), []);

    let found = compare_with_hosts("etcd-1", &edited("512", "1"), &[("etcd-2", &second), ("etcd-3", &third)]);
    assert_eq!(summarize(&found), ["On etcd-1, max-txn-ops is 1 (/etc/default/etcd). It is 512 on etcd-2 and etcd-3."]);
}

#[test]
fn one_more_address_is_no_suspect() {
    let found = compare_with_earlier("etcd-1", &edited(r#"["10.0.0.1"]"#, r#"["10.0.0.1", "10.0.0.9"]"#), &stored());
    assert!(matches!(found.as_slice(), [difference] if !difference.is_suspect), "{found:#?}");
}
