use super::*;
use crate::base::files::write_private;
use crate::base::secret::Secret;
use crate::cluster::host::{ServiceKind, Shell};
use crate::session::Exit;
use clap::Parser;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

#[derive(Parser)]
struct TestCli {
    #[command(flatten)]
    global: GlobalOptions,
}

/// A temporary directory and environment, isolated from the user's files.
pub(super) struct Fixture {
    dir: tempfile::TempDir,
    pub(super) process_env: ProcessEnv,
}

impl Fixture {
    pub(super) fn new(inventory: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let process_env = ProcessEnv {
            environment: Environment::default(),
            home: Some(dir.path().to_owned()),
            inventory_paths: vec![dir.path().join("none.yaml"), dir.path().join("etcdops.yaml")],
            playground: Some(dir.path().join("playground/inventory.yaml")),
            root: dir.path().to_owned(),
            records: dir.path().join("records"),
            backups: dir.path().join("backups"),
            color: false,
            columns: None,
        };
        let fixture = Self { dir, process_env };
        if !inventory.is_empty() {
            fixture.write("etcdops.yaml", inventory);
        }
        fixture
    }

    pub(super) fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.dir.path().join(name);
        crate::base::files::create_private_dir(path.parent().unwrap()).unwrap();
        write_private(&path, text.as_bytes()).unwrap();
        path
    }

    pub(super) fn with(mut self, variables: &[(&str, &str)]) -> Self {
        let pairs = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        self.process_env.environment = Environment::from_pairs(pairs);
        self
    }

    pub(super) fn global(argv: &[&str]) -> GlobalOptions {
        let argv = ["etcdops"].into_iter().chain(argv.iter().copied());
        TestCli::try_parse_from(argv).unwrap().global
    }

    pub(super) fn resolve(&self, argv: &[&str]) -> Result<Settings, Failure> {
        block_on(resolve(&Self::global(argv), &self.process_env))
    }

    fn resolve_error(&self, argv: &[&str]) -> (Exit, String) {
        let failure = self.resolve(argv).unwrap_err();
        let hint = failure.hint_text().unwrap_or_default();
        let snippet = failure.snippet.unwrap_or_default();
        let causes = failure.causes.join(" / ");
        (failure.exit, format!("{snippet}{} / {causes} / {hint}", failure.message))
    }
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.unwrap().block_on(future)
}

const ONE_CLUSTER: &str = "\
clusters:
  one:
    endpoints: [https://a:2379, https://b:2379]
    tls: {ca: /file-ca}
    auth: {user: root, password_file: secret}
    data_dir: /var/lib/etcd/one
";
const TWO_CLUSTERS: &str = "\
clusters:
  tools-k8s: {endpoints: [https://a:2379]}
  toolsbeta: {endpoints: [https://b:2379]}
";

#[test]
fn the_only_cluster_is_the_default_and_one_of_several_must_be_named() {
    assert_eq!(Fixture::new(ONE_CLUSTER).resolve(&[]).unwrap().cluster.name, "one");
    let two = Fixture::new(TWO_CLUSTERS);
    assert_eq!(two.resolve(&["--cluster", "toolsbeta"]).unwrap().cluster.name, "toolsbeta");
    let (exit, text) = two.resolve_error(&[]);
    assert_eq!(exit, Exit::Usage);
    assert!(text.contains("tools-k8s, toolsbeta") && text.contains("--cluster"), "{text}");
    let (exit, text) = two.resolve_error(&["--cluster", "tool-k8s"]);
    assert_eq!(exit, Exit::Usage);
    assert!(text.contains("did you mean `--cluster tools-k8s`?"), "{text}");
    let (_, text) = Fixture::new("").resolve_error(&[]);
    assert!(text.contains("--endpoints") && text.contains("etcdops.yaml"), "{text}");
    let (_, text) = Fixture::new("").resolve_error(&["--cluster", "x"]);
    assert!(text.contains("cluster `x` not found"), "{text}");
    let by_variable = Fixture::new(TWO_CLUSTERS).with(&[("ETCDOPS_CLUSTER", "toolsbeta")]);
    assert_eq!(by_variable.resolve(&[]).unwrap().cluster.name, "toolsbeta");
}

#[test]
fn endpoints_without_an_inventory_define_a_cluster() {
    let settings = Fixture::new("").resolve(&["--endpoints", "etcd-1:2379,http://[::1]:2379"]).unwrap();
    assert_eq!(settings.cluster.endpoints, ["http://etcd-1:2379", "http://[::1]:2379"]);
    assert_eq!(settings.cluster.name, "etcd-1");
    assert_eq!(settings.cluster.hosts.len(), 2);
    assert!(matches!(&settings.cluster.hosts[1].shell, Shell::Ssh { destination, .. } if destination == "::1"));
    let settings = Fixture::new("").resolve(&["--endpoints", "etcd-1:2379", "--cacert", "ca.pem"]).unwrap();
    assert_eq!(settings.cluster.endpoints, ["https://etcd-1:2379"]);
    let fixture = Fixture::new("").with(&[("ETCDCTL_ENDPOINTS", "http://c:1, http://d:1")]);
    assert_eq!(fixture.resolve(&[]).unwrap().cluster.endpoints, ["http://c:1", "http://d:1"]);
}

#[test]
fn flags_override_our_variables_then_etcdctls_then_the_inventory() {
    let variables = [
        ("ETCDOPS_CACERT", "/ops-ca"),
        ("ETCDCTL_CACERT", "/ctl-ca"),
        ("ETCDCTL_CERT", "/ctl-cert"),
        ("ETCDCTL_KEY", "/ctl-key"),
        ("ETCDOPS_TIMEOUT", "7s"),
        ("ETCDOPS_USER", ""),
    ];
    let fixture = Fixture::new(ONE_CLUSTER).with(&variables);
    let settings = fixture.resolve(&["--cert", "/flag-cert"]).unwrap();
    let tls = &settings.cluster.tls;
    let shown = |path: &Option<PathBuf>| path.as_ref().unwrap().display().to_string();
    assert_eq!([shown(&tls.ca), shown(&tls.cert), shown(&tls.key)], ["/ops-ca", "/flag-cert", "/ctl-key"]);
    let origin = |key: &str| settings.origins.of(key).to_string();
    assert_eq!(origin("tls.ca"), "$ETCDOPS_CACERT");
    assert_eq!(origin("tls.cert"), "--cert");
    assert_eq!(origin("tls.key"), "$ETCDCTL_KEY");
    assert!(origin("auth.user").ends_with("etcdops.yaml:5"), "{}", origin("auth.user"));
    assert_eq!((settings.query_timeout(), settings.cluster.call_timeout), (Span::seconds(7), Span::seconds(7)));
    let settings = fixture.resolve(&["--timeout", "3s"]).unwrap();
    assert_eq!(settings.query_timeout(), Span::seconds(3));
    let plain = Fixture::new(ONE_CLUSTER).resolve(&[]).unwrap();
    assert_eq!((plain.query_timeout(), plain.cluster.call_timeout), (DEFAULT_QUERY_TIMEOUT, Span::seconds(5)));
}

#[test]
fn endpoints_select_the_cluster_that_has_them() {
    let fixture = Fixture::new(TWO_CLUSTERS);
    assert_eq!(fixture.resolve(&["--endpoints", "b:2379"]).unwrap().cluster.name, "toolsbeta");
    let other = Fixture::new(ONE_CLUSTER).resolve(&["--endpoints", "https://elsewhere:2379"]).unwrap();
    assert_eq!((other.cluster.name.as_str(), other.cluster.tls.ca), ("elsewhere", None));
    let named = Fixture::new(ONE_CLUSTER).resolve(&["--cluster", "one", "--endpoints", "c:2379"]).unwrap();
    assert_eq!(named.cluster.endpoints, ["https://c:2379"]);
    assert_eq!(named.cluster.hosts[0].data_dir.as_deref(), Some("/var/lib/etcd/one"));
    let fixture = Fixture::new(ONE_CLUSTER).with(&[("ETCDCTL_ENDPOINTS", "http://elsewhere:1")]);
    let settings = fixture.resolve(&[]).unwrap();
    assert_eq!(settings.cluster.name, "elsewhere");
    assert!(settings.notes[0].contains("$ETCDCTL_ENDPOINTS"), "{:?}", settings.notes);
}

#[test]
fn errors_name_the_malformed_flag_or_variable() {
    for (argv, variables, part) in [
        (&["--endpoints", "https://a"][..], &[][..], "--endpoints: `https://a` has no port"),
        (&["--endpoints=-oProxyCommand=x:1"], &[], "`-`"),
        (&[], &[("ETCDCTL_ENDPOINTS", "http://a b:1")], "$ETCDCTL_ENDPOINTS"),
        (&["--endpoints", "a:1", "--discovery-srv", "x"], &[], "cannot use both"),
        (&["--endpoints", "a:1", "--discovery-srv-name", "x"], &[], "without a domain"),
        (&["--cert", "/x"], &[], "--key FILE"),
        (&["--key", "/x"], &[], "--cert FILE"),
        (&["--timeout", "0s"], &[], "--timeout must be greater than zero"),
        (&[], &[("ETCDOPS_TIMEOUT", "soon")], "$ETCDOPS_TIMEOUT"),
        (&["--discovery-srv", "a b"], &[], "white space"),
        (&["--discovery-srv", "x.test"], &[("ETCDOPS_RESOLVER", "nowhere")], "$ETCDOPS_RESOLVER"),
        (&["--config", "/nonexistent/etcdops.yaml"], &[], "check the path in --config"),
    ] {
        let (exit, text) = Fixture::new(ONE_CLUSTER).with(variables).resolve_error(argv);
        assert_eq!(exit, Exit::Usage, "{text}");
        assert!(text.contains(part), "{argv:?}: {text}");
    }
}

#[test]
fn invalid_inventory_reports_all_errors() {
    let (exit, text) = Fixture::new("clusters:\n  c: {endpoint: [x], api: dirct}\n").resolve_error(&[]);
    assert_eq!(exit, Exit::Usage);
    assert!(text.contains("has 3 errors") || text.contains("has 2 errors"), "{text}");
    assert!(text.contains("did you mean `endpoints`?") && text.contains("did you mean `direct`?"), "{text}");
    assert!(text.contains("etcdops.yaml:2:"), "{text}");
    let fixture = Fixture::new("");
    let path = fixture.write("latin", "");
    write_private(&path, b"clusters: \xe9").unwrap();
    let (_, text) = fixture.resolve_error(&["--config", path.to_str().unwrap()]);
    assert!(text.contains("UTF-8"), "{text}");
}

fn read_login(settings: &Settings) -> Result<String, String> {
    let asked = async |_: &str| Some(Secret::new("typed".to_owned()));
    match block_on(settings.credentials(asked)) {
        Ok(Some(found)) => Ok(format!("{}:{}", found.user, found.password.expose())),
        Ok(None) => Ok(String::new()),
        Err(failure) => Err(format!("{} {}", failure.message, failure.hint.unwrap_or_default())),
    }
}

#[test]
fn passwords_come_from_files_variables_or_a_prompt() {
    let fixture = Fixture::new(ONE_CLUSTER);
    fixture.write("secret", "from-file\n");
    assert_eq!(read_login(&fixture.resolve(&[]).unwrap()).unwrap(), "root:from-file");
    let other = fixture.resolve(&["--user", "bob"]).unwrap();
    assert_eq!(read_login(&other).unwrap(), "bob:typed");
    let given = fixture.write("given", "given\n");
    let given = fixture.resolve(&["--user", "bob", "--password-file", given.to_str().unwrap()]).unwrap();
    assert_eq!(read_login(&given).unwrap(), "bob:given");
    for (variables, expected) in [
        (&[("ETCDCTL_USER", "u:p:q")][..], "u:p:q"),
        (&[("ETCDCTL_USER", "u"), ("ETCDCTL_PASSWORD", "pw")], "u:pw"),
        (&[("ETCDOPS_PASSWORD", "ops"), ("ETCDCTL_PASSWORD", "ctl")], "root:ops"),
        (&[("ETCDOPS_USER", "v"), ("ETCDCTL_USER", "u:p")], "v:typed"),
    ] {
        let fixture = Fixture::new(ONE_CLUSTER).with(variables);
        assert_eq!(read_login(&fixture.resolve(&[]).unwrap()).unwrap(), expected);
    }
    let no_user = Fixture::new(TWO_CLUSTERS).resolve(&["--cluster", "toolsbeta"]).unwrap();
    assert_eq!(read_login(&no_user).unwrap(), "");
}

#[test]
fn a_password_on_the_command_line_is_refused_and_not_repeated() {
    let (exit, text) = Fixture::new(ONE_CLUSTER).resolve_error(&["--user", "root:hunter2"]);
    assert_eq!(exit, Exit::Usage);
    assert!(text.contains("--password-file") && text.contains("ETCDOPS_PASSWORD"), "{text}");
    assert!(!text.contains("hunter2"), "{text}");
}

#[test]
fn a_readable_password_file_and_a_missing_terminal_are_reported() {
    let fixture = Fixture::new(ONE_CLUSTER);
    let path = fixture.write("secret", "x\n");
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
    let error = read_login(&fixture.resolve(&[]).unwrap()).unwrap_err();
    assert!(error.contains("chmod 600"), "{error}");
    let settings = fixture.resolve(&["--user", "bob"]).unwrap();
    let failure = block_on(settings.credentials(async |_: &str| None)).unwrap_err();
    assert_eq!(failure.exit, Exit::Refused);
    assert!(failure.hint_text().unwrap().contains("--password-file"));
}

#[test]
fn settings_never_print_a_secret() {
    let fixture = Fixture::new(ONE_CLUSTER).with(&[("ETCDCTL_USER", "u:hunter2"), ("ETCDOPS_PASSWORD", "hunter3")]);
    let text = format!("{:?}", fixture.resolve(&[]).unwrap());
    assert!(!text.contains("hunter"), "{text}");
}

#[test]
fn the_playground_is_a_cluster_of_the_lowest_precedence() {
    let text = "\
clusters:
  playground:
    endpoints: [http://127.0.0.1:21]
    service: {kind: process, unit: etcd}
    ssh: {local: true, become: none}
    hosts:
      etcd-1: {client_url: http://127.0.0.1:21, data_dir: /p/data, service: {process_dir: /p}}
";
    let fixture = Fixture::new("");
    fixture.write("playground/inventory.yaml", text);
    let settings = fixture.resolve(&[]).unwrap();
    assert_eq!(settings.cluster.name, "playground");
    let host = &settings.cluster.hosts[0];
    assert_eq!((&host.shell, host.service.kind), (&Shell::Local, ServiceKind::Process));
    assert_eq!(host.service.process_dir.as_deref(), Some(Path::new("/p")));
    assert_eq!(host.service.env_file.as_deref(), Some("/p/env"));
    fixture.write("etcdops.yaml", ONE_CLUSTER);
    assert_eq!(fixture.resolve(&[]).unwrap().cluster.name, "one");
    assert_eq!(fixture.resolve(&["--cluster", "playground"]).unwrap().cluster.name, "playground");
    fixture.write("playground/inventory.yaml", "nonsense: 1\n");
    let settings = fixture.resolve(&[]).unwrap();
    assert!(settings.notes[0].contains("ignoring the playground"), "{:?}", settings.notes);
}

#[test]
fn skipping_tls_verification_is_ignored_with_a_note() {
    let fixture = Fixture::new(ONE_CLUSTER).with(&[("ETCDCTL_INSECURE_SKIP_TLS_VERIFY", "true")]);
    assert!(fixture.resolve(&[]).unwrap().notes[0].contains("always verified"));
}

#[test]
fn write_out_and_v2_variables_are_ignored_with_a_note() {
    let variables = [("ETCDCTL_WRITE_OUT", "json"), ("ETCDCTL_CA_FILE", "/v2-ca")];
    let settings = Fixture::new("").with(&variables).resolve(&["--endpoints", "a:2379"]).unwrap();
    assert_eq!(settings.cluster.endpoints, ["http://a:2379"]);
    assert_eq!(settings.cluster.tls.ca, None);
    assert!(settings.notes[0].contains("-o json") && settings.notes[1].contains("--cacert"), "{:?}", settings.notes);
    let configured = Fixture::new(ONE_CLUSTER).with(&variables).resolve(&["-o", "json"]).unwrap();
    assert_eq!(configured.notes, [""; 0]);
}

#[test]
fn the_playgrounds_inventory_describes_its_cluster() {
    use crate::playground::{layout, state::PlaygroundState};
    let root = tempfile::tempdir().unwrap();
    let version = crate::cluster::version::Version::new(3, 5, 30);
    let created = "2026-11-20T13:00:00Z".parse().unwrap();
    let state = PlaygroundState::new("/opt/etcd".into(), version, created, &[21, 22, 23, 24, 25, 26], 2);
    layout::write_inventory(root.path(), &state).unwrap();
    let bytes = std::fs::read(layout::inventory_path(root.path())).unwrap();
    let name = layout::inventory_path(root.path()).display().to_string();
    let source = crate::base::yaml::SourceFile::from_bytes(&name, &bytes).unwrap();
    let inventory = Inventory::load(&source).unwrap();
    let read = &inventory.cluster(layout::CLUSTER).unwrap().config;
    assert_eq!(*read, layout::cluster_config(root.path(), &state));
}

#[test]
fn a_run_is_resumed_with_the_connections_of_the_present_inventory() {
    let inventory = |dir: &str, host: &str| {
        let text = format!(
            "clusters:\n  c:\n    endpoints: [https://{host}:2379]\n    tls: {{ca: {dir}/ca, cert: {dir}/c, key: {dir}/k}}\n    ssh: {{config: {dir}/ssh}}\n    backups: {{store: {dir}/backups}}\n    hosts: {{{host}: {{ssh: 'root@{host}{}'}}}}\n",
            dir.replace('/', "-")
        );
        let source = crate::base::yaml::SourceFile::new("inventory", text);
        let inventory = crate::cluster::inventory::Inventory::load(&source).unwrap();
        inventory.cluster("c").unwrap().config.clone()
    };
    let (theirs, ours) = (inventory("/theirs", "etcd-1"), inventory("/ours", "etcd-1"));
    assert_ne!(theirs, ours);
    assert_eq!(apply_local_access(&theirs, &ours), ours);
    let moved = apply_local_access(&theirs, &inventory("/ours", "etcd-9"));
    assert_eq!(moved.endpoints, theirs.endpoints, "what was agreed to stays");
    // A value that a started run lacked, and that the inventory has now.
    let mut corrected = ours.clone();
    corrected.hosts[0].peer_url = Some("https://etcd-1:2380".to_owned());
    assert_eq!(apply_local_access(&theirs, &corrected), corrected);
    assert_eq!(apply_local_access(&corrected, &ours), corrected, "it knew more when it was planned");
    let other = ClusterConfig { name: "other".to_owned(), ..ours };
    assert_eq!(apply_local_access(&theirs, &other), theirs);
}

#[test]
fn an_endpoint_without_a_scheme_keeps_the_tls_of_the_inventory() {
    let settings = Fixture::new(TWO_CLUSTERS).resolve(&["--cluster", "tools-k8s", "--endpoints", "a:2379"]).unwrap();
    assert_eq!(settings.cluster.endpoints, ["https://a:2379"]);
}

#[test]
fn a_saved_plan_cannot_turn_tls_off() {
    let cluster = |keys: &str| Fixture::new(&format!("clusters:\n  c: {{{keys}}}\n")).resolve(&[]).unwrap().cluster;
    let own = cluster("endpoints: ['https://a:2379'], hosts: {a: {}, b: {}}");
    let advertised = cluster("endpoints: ['https://a:2379'], hosts: {a: {}, b: {client_url: 'http://b:2378'}}");
    let without_inventory = ClusterConfig { name: "other".to_owned(), ..own.clone() };
    for own in [&own, &without_inventory] {
        assert!(!UrlPolicy::of(&apply_local_access(&advertised, own)).allows_secret("http://b:2378"));
    }
    let corrected = apply_local_access(&cluster("endpoints: ['http://a:2378']"), &own);
    assert_eq!(corrected.endpoints, own.endpoints);
    assert!(!UrlPolicy::of(&corrected).allows_secret("http://a:2378"));
    let configured = apply_local_access(&advertised, &advertised);
    assert!(UrlPolicy::of(&configured).allows_secret("http://b:2378"));
}

#[test]
fn a_stored_plan_chooses_neither_local_commands_nor_binaries_nor_hooks() {
    let read_cluster = |name: &str, keys: &str| {
        let text = format!("clusters: {{{name}: {{endpoints: ['http://a:2379'], {keys}}}}}");
        let inventory = Inventory::load(&crate::base::yaml::SourceFile::new("inventory", text)).unwrap();
        inventory.cluster(name).unwrap().config.clone()
    };
    let edited = read_cluster("c", "clients: {stop: steal, start: steal}, tools: /steal, hooks: {after_run: steal}");

    let own = read_cluster("c", "clients: {stop: a, start: b}, tools: /opt/etcd");
    assert_eq!(apply_local_access(&edited, &own), own);

    for own in [read_cluster("c", ""), read_cluster("other", "")] {
        let used = apply_local_access(&edited, &own);
        assert!(!format!("{used:?}").contains("steal"), "{used:?}");
        assert!(edited.clone().restore_omitted_commands(&used).is_err());
    }
}
