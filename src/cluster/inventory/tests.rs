use super::*;
use crate::cluster::host::{Become, Route, ServiceKind, Shell};

const FULL: &str = "\
clusters:
  tools-k8s:
    endpoints: [https://etcd-01:2379, 'https://[2001:db8::2]:2379']
    api: auto
    tls: {ca: pki/ca.pem, cert: ~/cert.pem, key: /k.pem}
    auth: {user: root, password_file: /etc/etcdops/password}
    ssh: {config: ~/.ssh/config, user: ops, become: sudo}
    service: {kind: systemd, unit: etcd.service, env_file: /etc/default/etcd}
    data_dir: /var/lib/etcd/tools-k8s/
    freeze: {on: \"puppet agent --disable 'etcdops ${{ run.id }}'\", off: puppet agent --enable}
    clients: {stop: a, start: b}
    backups: {store: /srv/backups/etcd, keep: {last: 3, hourly: 24, daily: 7}}
    timeout: 3s
    hosts:
      etcd-01: {ssh: etcd-01.example.org, peer_url: 'https://etcd-01:2380'}
      etcd-02:
        ssh: {destination: '2001:db8::2', user: root, port: 2222}
        client_url: https://etcd-02:2379
        data_dir: /srv/etcd
        tls: {cert: /other.pem}
        api: ssh
        service: {unit: etcd-main}
      etcd-03:
";

fn load(text: &str) -> Result<Inventory, Vec<Diagnostic>> {
    Inventory::load_with_home(&SourceFile::new("/etc/etcdops/etcdops.yaml", text), Some("/home/ops".into()))
}

fn problems(text: &str) -> Vec<Diagnostic> {
    load(text).expect_err(text)
}

fn cluster_with(line: &str) -> String {
    format!("clusters:\n  c:\n    endpoints: [http://a:2379]\n    {line}\n")
}

#[test]
fn every_key_is_read() {
    let inventory = load(FULL).unwrap();
    let entry = inventory.cluster("tools-k8s").unwrap();
    let config = &entry.config;
    assert_eq!(config.endpoints, ["https://etcd-01:2379", "https://[2001:db8::2]:2379"]);
    assert_eq!(config.route, Route::Auto);
    assert_eq!(config.tls.ca, Some("/etc/etcdops/pki/ca.pem".into()));
    assert_eq!(config.tls.cert, Some("/home/ops/cert.pem".into()));
    assert_eq!(config.auth.user.as_deref(), Some("root"));
    assert_eq!(config.backups.keep.daily, Some(7));
    assert_eq!(config.call_timeout, Span::seconds(3));
    let first = config.host("etcd-01").unwrap();
    assert_eq!(first.client_url.as_deref(), Some("https://etcd-01:2379"));
    assert_eq!(first.data_dir.as_deref(), Some("/var/lib/etcd/tools-k8s"));
    assert_eq!(first.service.unit, "etcd");
    assert_eq!(first.service.kind, ServiceKind::Systemd);
    assert_eq!((first.elevate, first.route, &first.tls), (Become::Sudo, None, &None));
    assert!(first.freeze.is_some());
    assert_eq!(
        first.shell,
        Shell::Ssh {
            destination: "etcd-01.example.org".into(),
            user: Some("ops".into()),
            port: None,
            config: Some("/home/ops/.ssh/config".into()),
        }
    );
}

#[test]
fn a_host_may_differ_in_every_shared_key() {
    let inventory = load(FULL).unwrap();
    let config = &inventory.clusters[0].config;
    let second = config.host("etcd-02").unwrap();
    assert_eq!(second.data_dir.as_deref(), Some("/srv/etcd"));
    assert_eq!(second.service.unit, "etcd-main");
    assert_eq!(second.service.env_file.as_deref(), Some("/etc/default/etcd"));
    assert_eq!(config.route_to(second), Route::Ssh);
    let tls = config.tls_for(second);
    assert_eq!(tls.cert, Some("/other.pem".into()));
    assert_eq!(tls.ca, config.tls.ca);
    assert!(matches!(&second.shell, Shell::Ssh { destination, port: Some(2222), user: Some(user), .. }
        if destination == "2001:db8::2" && user == "root"));
    let third = config.host("etcd-03").unwrap();
    assert!(matches!(&third.shell, Shell::Ssh { destination, .. } if destination == "etcd-03"));
    assert_eq!(third.client_url, None);
}

#[test]
fn each_value_has_its_origin() {
    let inventory = load(FULL).unwrap();
    let origins = &inventory.clusters[0].origins;
    let line = |path: &str| match origins.of(path) {
        Origin::File { line, .. } => line,
        other => panic!("{path}: {other}"),
    };
    assert_eq!(line("endpoints"), 3);
    assert_eq!(line("tls.ca"), 5);
    assert_eq!(line("hosts.etcd-01.data_dir"), 9);
    assert_eq!(line("hosts.etcd-02.data_dir"), 19);
    assert_eq!(origins.of("hosts.etcd-01.client_url").to_string(), "discovered: endpoints");
    assert_eq!(origins.of("hosts.etcd-01.wal_dir"), Origin::Default);
    assert_eq!(origins.of("tls.key").to_string(), "/etc/etcdops/etcdops.yaml:5");
}

#[test]
fn hosts_come_from_the_endpoints_if_none_are_listed() {
    let text =
        "clusters:\n  c:\n    endpoints: [http://a:2379, 'http://[::1]:1', 'http://[::1]:2']\n    data_dir: /d\n";
    let config = load(text).unwrap().clusters.remove(0).config;
    let names: Vec<&str> = config.hosts.iter().map(|host| host.name.as_str()).collect();
    assert_eq!(names, ["a", "[::1]:1", "[::1]:2"]);
    assert_eq!(config.hosts[1].client_url.as_deref(), Some("http://[::1]:1"));
    assert_eq!(config.hosts[1].data_dir.as_deref(), Some("/d"));
    assert!(matches!(&config.hosts[1].shell, Shell::Ssh { destination, .. } if destination == "::1"));
}

/// A spare host, or one with keys of its own, is listed without the others.
#[test]
fn unlisted_hosts_come_from_their_endpoints() {
    let hosts = |endpoints: &str, hosts: &str| -> Vec<String> {
        let text = format!("clusters:\n  c:\n    endpoints: [{endpoints}]\n    hosts: {{{hosts}}}\n");
        let config = load(&text).unwrap().clusters.remove(0).config;
        config.hosts.into_iter().map(|host| host.name).collect()
    };
    let three = "http://e1:2379, http://e2:2379, http://e3:2379";
    assert_eq!(hosts(three, "e4: {peer_url: 'http://e4:2380'}"), ["e4", "e1", "e2", "e3"]);
    assert_eq!(hosts(three, "e4: "), ["e4", "e1", "e2", "e3"]);
    assert_eq!(hosts(three, "e2: {data_dir: /d}, e3: "), ["e2", "e3", "e1"]);
    assert_eq!(hosts("http://e1:2379", "e2: {peer_url: 'http://e2:2380'}"), ["e2", "e1"]);
    let addresses = "http://10.0.0.1:2379, http://10.0.0.2:2379, http://10.0.0.3:2379";
    assert_eq!(hosts(addresses, "e4: "), ["e4", "10.0.0.1", "10.0.0.2", "10.0.0.3"]);
    // Other names of the listed ones, and a load balancer, are not hosts.
    assert_eq!(hosts(addresses, "e1: , e2: , e3: "), ["e1", "e2", "e3"]);
    let balanced = format!("{three}, http://etcd:2379");
    assert_eq!(hosts(&balanced, "e1: , e2: , e3: "), ["e1", "e2", "e3"]);
    let urls = "e1: {client_url: 'http://e1:2379'}, e2: {client_url: 'http://e2:2379'}";
    assert_eq!(hosts("http://etcd:2379", urls), ["e1", "e2"]);
}

/// `--endpoints` with one of them: the others run on hosts that are known.
#[test]
fn hosts_stay_if_only_some_endpoints_are_given() {
    let mut entry = load(&cluster_with("ssh: {user: ops}").replace("http://a:2379", "http://a:2379, http://b:2379"))
        .unwrap()
        .clusters
        .remove(0);
    assert_eq!(entry.origins.of("hosts.b.ssh.user").to_string(), "/etc/etcdops/etcdops.yaml:4");
    let mut hosts = |url: &str| -> Vec<String> {
        entry.set_endpoints(vec![url.to_owned()], Origin::Flag("--endpoints"));
        assert_eq!(entry.config.endpoints, [url]);
        entry.config.hosts.iter().map(|host| host.name.clone()).collect()
    };
    assert_eq!(hosts("http://b:2379"), ["b", "a"]);
    assert_eq!(hosts("http://c:2379"), ["c"]);
}

#[test]
fn endpoints_come_from_the_hosts_if_none_are_listed() {
    let text = "clusters:\n  c:\n    hosts:\n      a: {client_url: 'http://a:2379', ssh: {local: true}}\n      b: {client_url: 'http://b:2379'}\n";
    let entry = load(text).unwrap().clusters.remove(0);
    assert_eq!(entry.config.endpoints, ["http://a:2379", "http://b:2379"]);
    assert_eq!(entry.config.hosts[0].shell, Shell::Local);
    assert_eq!(entry.config.hosts[0].elevate, Become::None);
}

#[test]
fn all_problems_are_reported_together_with_their_positions() {
    let text = "\
clusters:
  c:
    endpoint: [https://a:2379]
    endpoints: [https://a:2379, 'https://a', 7]
    api: directly
    tls: {ca: 5}
    tls: {crt: x}
    data_dir: relative
    hosts:
      a: {ssh: -oProxyCommand=x, data_dri: /x}
      -b: {}
";
    let reported: Vec<(usize, usize, String)> = problems(text)
        .into_iter()
        .map(|one| (one.line, one.column, format!("{} / {}", one.message, one.hint.unwrap_or_default())))
        .collect();
    let has = |line: usize, column: usize, part: &str| {
        reported.iter().any(|(l, c, message)| *l == line && *c == column && message.contains(part))
    };
    assert!(has(3, 5, "unknown key `endpoint` / did you mean `endpoints`?"), "{reported:#?}");
    assert!(has(4, 33, "has no port"), "{reported:#?}");
    assert!(has(4, 46, "must be text, found a number"), "{reported:#?}");
    assert!(
        has(5, 10, "`directly` is not one of / did you mean `direct`?")
            || has(5, 10, "`directly` is not one of direct, ssh, auto")
    );
    assert!(has(7, 5, "the key `tls` appears twice"), "{reported:#?}");
    assert!(has(8, 15, "must be absolute"), "{reported:#?}");
    assert!(has(10, 16, "begins with `-`"), "{reported:#?}");
    assert!(has(10, 34, "unknown key `data_dri` / did you mean `data_dir`?"), "{reported:#?}");
    assert!(has(11, 7, "begins with `-`"), "{reported:#?}");
    assert!(reported.is_sorted_by_key(|(line, column, _)| (*line, *column)));
}

#[test]
fn each_invalid_value_is_reported() {
    for (line, message) in [
        ("hosts: {a: {peer_url: 'http://x:1'}, b: {peer_url: 'http://x:1'}}", "also the peer_url of `a`"),
        ("hosts: {a: {client_url: 'http://x:1'}, b: {client_url: 'http://x:1'}}", "also the client_url of `a`"),
        ("hosts: {a: {}, a: {}}", "appears twice"),
        ("hosts: {'a b': {}}", "white space"),
        ("hosts: {\"a\\nb\": {}}", "white space"),
        ("hosts: {a: {ssh: \"x\\ty\"}}", "white space"),
        ("hosts: {a: {ssh: 'u@-x'}}", "`-`"),
        ("hosts: {a: {endpoints: []}}", "belongs to a whole cluster"),
        ("hosts: {}", "no host is listed"),
        ("hosts: [a]", "must be a mapping"),
        ("ssh: {user: -oX}", "`-`"),
        ("ssh: {port: 0}", "from 1 to 65535"),
        ("ssh: {port: 70000}", "larger than"),
        ("ssh: host", "must be a mapping"),
        ("ssh: {local: maybe}", "must be true or false"),
        ("discovery_srv: a.example", "both given"),
        ("service: {kind: openrc}", "not one of systemd, container, standalone-container, static-pod, k3s, process"),
        ("service: {unit: '-x'}", "`-`"),
        ("service: {unit: 'a/b'}", "must not contain"),
        ("auth: {user: 'root:secret'}", "password"),
        ("auth: {password: secret}", "must not contain a password"),
        ("data_dir: /", "root directory"),
        ("data_dir: /a/../b", "`.` or `..`"),
        ("data_dir: \"/a\\nb\"", "control"),
        ("freeze: {on: x}", "`off` is missing"),
        ("freeze: {on: '${{ run.id', off: x}", "never closed"),
        ("freeze: {on: '${{ steps.a.b }}', off: x}", "`steps.a.b` has no value here"),
        ("tls: {cert: a.pem}", "belong together"),
        ("tls: {ca: ~ops/ca.pem}", "not expanded"),
        ("backups: {store: $HOME/backups}", "not expanded"),
        ("tls:", "nothing"),
        ("timeout: soon", "not a duration"),
        ("timeout: 5", "the unit is missing"),
        ("backups: {keep: {last: -1}}", "whole number"),
        ("discovery_srv: {name: x}", "`domain` is missing"),
        ("discovery_srv: {domain: 'a b'}", "white space"),
        ("discovery_srv: {domain: '-x'}", "`-`"),
        ("api: 'yes'", "not one of direct"),
        ("freeze: {on: \"puppet agent \u{2013}enable\", off: x}", "another dash than `-`"),
    ] {
        let found = problems(&cluster_with(line));
        assert!(found.iter().any(|one| one.message.contains(message)), "{line}: {found:#?}");
        assert!(found.iter().all(|one| one.line >= 3), "{line}: {found:#?}");
    }
}

#[test]
fn each_problem_is_reported_once() {
    for line in ["hosts: {a: 5}", "auth: root"] {
        assert_eq!(problems(&cluster_with(line)).len(), 1, "{line}");
    }
}

#[test]
fn a_value_of_the_wrong_type_gets_a_hint() {
    for (line, hint) in [
        ("service: {unit: 3.10}", "write it in quotes: '3.10'"),
        ("hosts: [a, b]", "`hosts: {a: {}, b: {}}`"),
        ("ssh: ops", "`ssh: {user: ops}`"),
        ("service: etcd.service", "`service: {unit: etcd.service}`"),
        ("ssh: {local: No}", "write `false`"),
        ("ssh: {port: '22'}", "write it without quotes: 22"),
        ("hosts: {a: &a {data_dir: /a}, b: {<<: *a}}", "in the cluster or under `defaults:`"),
    ] {
        let found = problems(&cluster_with(line));
        let hints: Vec<&str> = found.iter().filter_map(|one| one.hint.as_deref()).collect();
        assert!(hints.iter().any(|given| given.contains(hint)), "{line}: {hints:?}");
    }
}

#[test]
fn errors_never_contain_secrets() {
    for line in [
        "auth: {user: 'root:s3cret'}",
        "auth: {password: s3cret}",
        "hosts: {a: {client_url: 'http://root:s3cret@a:1'}}",
    ] {
        let found = problems(&cluster_with(line));
        let shown =
            crate::base::yaml::render(&found, &SourceFile::new("etcdops.yaml", cluster_with(line)), false, None);
        assert!(!shown.contains("s3cret") && shown.contains("***"), "{shown}");
        for one in found {
            assert!(!one.to_string().contains("s3cret"), "{one}");
        }
    }
}

#[test]
fn invalid_inventories_are_reported() {
    for (text, message) in [
        ("", "the file is empty"),
        ("clusters:\n\tc: {}\n", "a tab is used"),
        ("cluster: {}", "unknown key `cluster`"),
        ("clusters: {}", "no cluster is listed"),
        ("clusters: [a]", "must be a mapping"),
        ("clusters: {c: }", "must be a mapping"),
        ("clusters: {c: {api: ssh}}", "has no endpoints"),
        ("clusters: {-x: {endpoints: ['http://a:1']}}", "`-`"),
        ("clusters: {c/d: {endpoints: ['http://a:1']}}", "must not contain"),
        ("clusters: {c: {endpoints: []}}", "list of endpoints is empty"),
        ("clusters: {c: {endpoints: ['http://a:1', 'http://a:1/']}}", "appears twice"),
        ("- a", "must be a mapping"),
        ("just text", "must be a mapping"),
    ] {
        let found = problems(text);
        assert!(found.iter().any(|one| one.message.contains(message)), "{text:?}: {found:#?}");
    }
}

#[test]
fn a_bare_endpoint_gets_the_scheme_of_the_certificates() {
    let plain = load("clusters: {c: {endpoints: ['a:2379']}}").unwrap();
    assert_eq!(plain.clusters[0].config.endpoints, ["http://a:2379"]);
    let tls = load("clusters: {c: {endpoints: ['a:2379'], tls: {ca: x}}}").unwrap();
    assert_eq!(tls.clusters[0].config.endpoints, ["https://a:2379"]);
}

#[test]
fn endpoints_may_be_one_string_with_commas() {
    let file = |endpoints: &str| format!("clusters:\n  c:\n    endpoints: {endpoints}\n");
    let read = |text: &str| load(text).unwrap().clusters.remove(0).config.endpoints;
    for endpoints in ["a:1,b:1", "HTTP://a:1, http://b:1"] {
        assert_eq!(read(&file(endpoints)), ["http://a:1", "http://b:1"]);
    }
    for endpoints in ["a:1 b:1", "[a:1 b:1]"] {
        assert_eq!(problems(&file(endpoints))[0].hint.as_deref(), Some("write `endpoints: [a:1, b:1]`"));
    }
    let (old, new) = (["http://a:1".to_owned()], ["http://c:1".to_owned()]);
    let edited = edit::with_endpoints(&file("HTTP://a:1,http://b:1"), "c", &old, &new).unwrap();
    assert_eq!(read(&edited), ["http://b:1", "http://c:1"]);
}

#[test]
fn a_misspelled_cluster_name_gets_a_suggestion() {
    let inventory = load(FULL).unwrap();
    assert_eq!(inventory.closest_name("tool-k8s"), Some("tools-k8s"));
    assert_eq!(inventory.closest_name("zzz"), None);
}

proptest::proptest! {
    #[test]
    fn arbitrary_text_does_not_panic(text in "(clusters|c|hosts|endpoints|tls|ssh|auth|: |:\n|\n|  |    |- |\\[|\\]|\\{|\\}|,|'|\"|http://a:1|é|5|~|null|&a |\\*a){0,50}") {
        let _ = load(&text);
    }
}

#[test]
fn a_container_without_a_unit_is_a_service() {
    use crate::cluster::host::{Engine, Service};
    let hosts = "hosts: {a: {}, b: {service: {container: other}}, c: {service: {unit: etcd-main}}}";
    let inventory =
        load(&cluster_with(&format!("service: {{container: etcd-1, engine: podman}}\n    {hosts}"))).unwrap();
    let hosts = &inventory.cluster("c").unwrap().config.hosts;
    assert_eq!(hosts[0].service, Service::of_container("etcd-1", Some(Engine::Podman)));
    assert_eq!(hosts[1].service, Service::of_container("other", Some(Engine::Podman)));
    assert_eq!((hosts[2].service.container(), hosts[2].service.unit.as_str()), (None, "etcd-main"));
    for (service, message) in [
        ("{container: a, unit: b}", "`unit` conflicts with `container`"),
        ("{container: a, kind: k3s}", "`kind` conflicts with `container`"),
        ("{engine: docker}", "the key `container` is missing"),
        ("{kind: standalone-container}", "the key `container` is missing"),
    ] {
        assert_eq!(problems(&cluster_with(&format!("service: {service}")))[0].message, message);
    }
}

#[test]
fn defaults_apply_unless_a_cluster_replaces_or_removes_them() {
    let text = "\
defaults:
  tls: {ca: /ca, cert: /cert, key: /key}
  backups: {store: /store, keep: {daily: 7}}
  data_dir: /data
clusters:
  same: {endpoints: ['a:2379']}
  own: {endpoints: ['b:2379'], tls: {ca: /own}, backups: {keep: {last: 1}}}
  plain: {endpoints: ['c:2379'], tls: null, backups: {keep: null}}
";
    let inventory = Inventory::load(&SourceFile::new("i.yaml", text)).unwrap();
    let [same, own, plain] = [0, 1, 2].map(|index| &inventory.clusters[index].config);
    assert_eq!((same.endpoints[0].as_str(), same.hosts[0].data_dir.as_deref()), ("https://a:2379", Some("/data")));
    assert_eq!((&own.tls.ca, &own.tls.key), (&Some("/own".into()), &same.tls.key));
    assert_eq!(
        (own.backups.keep.last, own.backups.keep.daily, &own.backups.store),
        (Some(1), None, &same.backups.store)
    );
    assert_eq!((plain.endpoints[0].as_str(), plain.backups.keep.daily), ("http://c:2379", None));
    let origins = ["tls.ca", "tls.key"].map(|key| inventory.clusters[1].origins.of(key).to_string());
    assert_eq!(origins, ["i.yaml:7", "i.yaml:2"]);
}

#[test]
fn only_a_written_null_removes_a_default_silently() {
    let defaults = "defaults:\n  tls: &tls {ca: /ca}\n  backups: {store: /store, keep: {daily: 7}}\nclusters:\n";
    let load = |lines: &str| {
        let text = format!("{defaults}  a:\n    endpoints: ['a:2379']\n    {lines}");
        Inventory::load(&SourceFile::new("i.yaml", text))
    };

    for (lines, key) in [
        ("backups:\n      # keep: {last: 9}\n", "backups"),
        ("backups:", "backups"),
        ("backups:\r\n    timeout: 9s\n", "backups"),
        ("backups:\n      keep:\n", "keep"),
        ("backups: {keep: , store: /own}\n", "keep"),
        ("backups: {keep}\n", "keep"),
    ] {
        let errors = load(lines).unwrap_err();
        assert!(errors.iter().any(|error| error.message == format!("`{key}` has no value")), "{lines}: {errors:?}");
    }
    for lines in ["tls:\n", "tls:\n  null: {endpoints: ['b:2379']}\n", "tls: {ca: }\n"] {
        let entry = load(lines).unwrap().clusters.remove(0);
        assert_eq!((entry.config.tls.ca, entry.warnings.len()), (None, 1), "{lines}");
        assert!(
            entry.warnings[0].contains("has no value, which removes its default (i.yaml:7)"),
            "{:?}",
            entry.warnings
        );
    }
    for lines in ["backups: null", "backups: ~ # none", "backups:\n      NULL", "tls: &no null\n    backups: *no"] {
        assert_eq!(load(lines).unwrap().clusters[0].config.backups.store, None, "{lines}");
    }
}

#[test]
fn invalid_defaults_and_statefulsets_are_reported_once() {
    let two = "clusters: {a: {endpoints: ['a:2379']}, b: {endpoints: ['b:2379'], tls: {ca: x}}}";
    let set = "kubernetes: {context: c, namespace: ns, statefulset: db}";
    for (text, expected) in [
        (format!("defaults: {{endpoints: ['a:2379']}}\n{two}"), "unknown key `endpoints`"),
        (format!("defaults: {{tls: {{cacert: x}}}}\n{two}"), "unknown key `cacert`"),
        (format!("defaults: {{tls: {{server_name: 'https://a'}}}}\n{two}"), "must be a DNS name"),
        (format!("clusters: {{a: {{{set}, endpoints: ['a:2379']}}}}"), "`endpoints` conflicts with `kubernetes`"),
        (format!("clusters: {{a: {{{set}, tls: {{ca: 'secret:db'}}}}}}"), "secret:NAME/KEY"),
        (format!("clusters: {{a: {{{}}}}}", set.replace("context: c, ", "")), "the key `context` is missing"),
        (format!("clusters: {{a: {{{}}}}}", set.replace("db", "--all")), "not a valid Kubernetes name"),
    ] {
        let errors = Inventory::load(&SourceFile::new("i.yaml", text)).unwrap_err();
        assert!(matches!(errors.as_slice(), [only] if only.message.contains(expected)), "{expected}: {errors:?}");
    }
}

#[test]
fn runbooks_and_hooks_at_the_top_level_are_defaults() {
    let text = "\
runbooks: team
hooks: {before_run: [silence, announce], after_run: end-silence}
clusters:
  a: {endpoints: [http://a:2379]}
  b: {endpoints: [http://b:2379], runbooks: /srv/b, hooks: {before_run: null, before_member_stop: drain}}
";
    let inventory = load(text).unwrap();
    let read = |name: &str| {
        let entry = inventory.cluster(name).unwrap();
        serde_json::json!([entry.runbooks, entry.config.hooks])
    };
    let of_a = serde_json::json!({ "before_run": ["silence", "announce"], "after_run": ["end-silence"] });
    let of_b = serde_json::json!({ "after_run": ["end-silence"], "before_member_stop": ["drain"] });
    assert_eq!(read("a"), serde_json::json!(["/etc/etcdops/team", of_a]));
    assert_eq!(read("b"), serde_json::json!(["/srv/b", of_b]));
}

#[test]
fn a_plan_stores_neither_the_runbook_directory_nor_empty_hooks() {
    let store = |line: &str| serde_json::to_string(&load(&cluster_with(line)).unwrap().clusters[0].config).unwrap();
    for line in ["runbooks: team", "hooks: {}", "hooks: {before_run: []}"] {
        assert_eq!(store(line), store(""), "{line}");
    }
    assert!(!store("").contains("hooks"));
}

#[test]
fn invalid_hooks_are_reported_with_their_line_and_leave_the_cluster_usable() {
    for (text, line, expected) in [
        (
            format!("hooks:\n  before_stop_member: a\n  befor_run: a\n{}", cluster_with("")),
            3,
            "did you mean `before_run`",
        ),
        (cluster_with("hooks: {after_run: ./notify.yaml}"), 4, "is not the name of a runbook"),
        (cluster_with("hooks: {after_run: curl example.org}"), 4, "is not the name of a runbook"),
        (cluster_with("hooks: {after_run: [a, a]}"), 4, "appears twice"),
        (cluster_with("hooks: notify"), 4, "hooks: {before_run: notify}"),
    ] {
        let found = Inventory::load(&SourceFile::new("etcdops.yaml", text)).unwrap().clusters.remove(0).hook_problems;
        let is_expected = |problem: &Diagnostic| problem.line == line && format!("{problem:?}").contains(expected);
        assert!(found.iter().any(is_expected), "{found:?}");
    }

    let found = problems(&format!("runbooks: a\ndefaults: {{runbooks: b}}\n{}", cluster_with("")));
    assert!(found[0].message.contains("both at the top level"), "{found:?}");
}

#[test]
fn host_files_need_a_recipient_and_hosts() {
    let files = |keys: &str| {
        let inventory = load(&cluster_with(&format!("backups: {{{keys}}}"))).unwrap();
        inventory.clusters[0].config.backups.files.clone()
    };
    assert_eq!(files("files: false"), None);
    assert_eq!(files("encrypt: {to: /keys}, files: true"), Some(crate::cluster::host::FileBackups::default()));
    assert_eq!(files("files: {to: /keys, paths: [/etc/extra/]}").unwrap().paths, ["/etc/extra"]);

    for (keys, expected) in [
        ("files: true", "must be encrypted"),
        ("files: {paths: [/etc/extra]}", "must be encrypted"),
        ("files: {to: /keys, paths: [extra]}", "must be absolute"),
        ("files: {to: /keys, paths: [/etc/../root]}", "must not contain"),
    ] {
        let found = problems(&cluster_with(&format!("backups: {{{keys}}}")));
        assert!(found[0].message.contains(expected), "{keys}: {found:?}");
    }

    let statefulset = "clusters:\n  c:\n    kubernetes: {context: a, namespace: b, statefulset: c}\n";
    let backups = "backups: {files: {to: /keys}}\n";
    assert!(problems(&format!("{statefulset}    {backups}"))[0].message.contains("no host files"));
    let inherited = load(&format!("defaults:\n  {backups}{statefulset}")).unwrap();
    assert_eq!(inherited.clusters[0].config.backups.files, None);
}
