//! Assembles the script of every entry point for every service manager, and checks it without running it.

mod syntax;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use etcdops::cluster::host::{Engine, Host, ServiceKind};
use etcdops::host::service::{ServiceManager, ServiceState, manager_for_host, manager_for_kind};
use etcdops::op::host::script::{EntryPoint, Fragment, strip_comments};

use self::syntax::{Call, Function, ShellText, parse_shell, run_with_input};
use super::docs::top;

const BUILTINS: &str = ": [ break cd command continue echo eval exec exit export kill printf pwd read return set shift test trap \
    true umask unset wait";

/// A binary that a host may lack also needs an entry in `host/service/requirements.rs`, or a test with `command -v`.
const BINARIES: &str = "\
    apt-cache apt-get awk base64 basename cat chcon chmod chown cmp cp curl cut date dd df dirname dpkg-deb \
    dpkg-query du env fallocate find findfs findmnt flock getent grep gzip head hostname id ip journalctl ln logger \
    ls matchpathcon mkdir mkfifo mktemp mv namei nice nsenter od openssl paste podman readlink restorecon rm rmdir \
    runuser sed setpriv setsid sh sha256sum sleep sort stat sync systemctl systemd-escape systemd-run tail tar tee \
    timeout touch tr truncate uname uniq wc xargs zstd";

/// The functions that run one of their arguments as a command, with the index of that argument.
const RUNNERS: &[(&str, usize)] = &[
    ("at_end", 0),
    ("capture_error", 0),
    ("each_copy", 0),
    ("each_line", 0),
    ("find_rejected", 0),
    ("on_copy", 0),
    ("print_stream", 0),
    ("probe_flags", 1),
    ("put_output", 1),
    ("told", 0),
    ("try", 0),
    ("within", 1),
];

/// The functions that a fragment defines again.
const REDEFINITIONS: &[(Fragment, &str)] = &[
    // These replace the output of a function within a subshell.
    (Fragment::Reconfigure, "fail"),
    (Fragment::Reconfigure, "put"),
    (Fragment::Upgrade, "fail"),
    // These replace the filter of `op_log`.
    (Fragment::SearchEvents, "searched"),
    (Fragment::SearchLog, "searched"),
    // A static pod has another function of this name. No script with this fragment starts a pod.
    (Fragment::Upgrade, "has_started"),
    // Detection loads the fragment of k3s or that of a static pod, never both.
    (Fragment::Service, "find_etcd"),
];

/// The calls that are made only if a variable or `command -v` shows that the function is defined, as caller and callee.
const GUARDED_CALLS: &[(&str, &str)] = &[
    ("exit_reason", "keep_log"),
    ("inspect", "all_leftovers"),
    ("inspect", "start_probes"),
    ("present_content", "find_manifests"),
];

/// The caller of the commands outside functions.
const SCRIPT: &str = "the script";
const DETECTED: &str = "detected";

struct Manager {
    name: &'static str,
    implementation: &'static dyn ServiceManager,
}

/// One fragment of a script, or its final command.
struct Part {
    fragment: Option<Fragment>,
    text: String,
}

#[derive(Default)]
struct Checker {
    parsed: HashMap<String, ShellText>,
    /// The functions of all fragments. An argument with such a name may be called.
    function_names: BTreeSet<String>,
}

/// A function that a script defines again with other code.
struct Redefinition {
    fragment: Option<Fragment>,
    name: String,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct UndefinedCall {
    caller: String,
    callee: String,
}

fn list_managers() -> Vec<Manager> {
    let mut managers = Vec::new();
    for (name, kind) in ServiceKind::NAMES {
        managers.push(Manager { name, implementation: manager_for_kind(kind) });
    }

    let mut host = Host::named("h");
    host.service.assumed = true;
    managers.push(Manager { name: DETECTED, implementation: manager_for_host(&host) });
    for engine in [Engine::Docker, Engine::Podman] {
        host.service.engine = Some(engine);
        managers.push(Manager { name: engine.name(), implementation: manager_for_host(&host) });
    }
    managers
}

/// The functions in the table of `ServiceManager`.
fn list_manager_functions() -> Vec<String> {
    let source = std::fs::read_to_string(top().join("src/host/service/mod.rs")).unwrap();
    let names = source.lines().filter_map(|line| line.strip_prefix("/// | `")?.split('`').next());
    names.map(str::to_owned).collect()
}

fn list_parts(entry_point: EntryPoint, manager: &Manager) -> Vec<Part> {
    let mut fragments = entry_point.list_fragments();
    // The host runs this one by itself, so the transport adds nothing.
    if entry_point != EntryPoint::ReturnControlPlane {
        fragments.insert(0, Fragment::Common);
    }

    let mut parts = Vec::new();
    for fragment in fragments {
        let text = strip_comments(fragment.text_for(manager.implementation)).collect();
        parts.push(Part { fragment: Some(fragment), text });
    }
    parts.push(Part { fragment: None, text: entry_point.command().to_owned() });
    parts
}

/// An upgrade calls systemd directly. The planner refuses it for the other managers.
fn is_refused(entry_point: EntryPoint, manager: &Manager) -> bool {
    entry_point == EntryPoint::Upgrade
        && manager.implementation.unsupported_reason("etcd.upgrade", &ServiceState::default()).is_some()
}

fn find_run_argument(call: &Call) -> Option<&str> {
    let (_, index) = RUNNERS.iter().find(|(name, _)| *name == call.name)?;
    call.arguments.get(*index)?.split(' ').next()
}

fn must_be_function(command: &str) -> bool {
    let mut known = BUILTINS.split(' ').chain(BINARIES.split(' '));
    !command.contains('$') && !known.any(|name| name == command)
}

impl Checker {
    fn new() -> Self {
        let mut checker = Self::default();
        for manager in list_managers() {
            for entry_point in EntryPoint::ALL {
                checker.add_parts(&list_parts(*entry_point, &manager));
            }
        }
        checker
    }

    fn add_parts(&mut self, parts: &[Part]) {
        for part in parts {
            if !self.parsed.contains_key(&part.text) {
                let parsed = parse_shell(&part.text);
                self.function_names.extend(parsed.functions.iter().map(|function| function.name.clone()));
                self.parsed.insert(part.text.clone(), parsed);
            }
        }
    }

    /// The commands that a call may run: its own name, and the functions that it is given.
    fn list_callees<'a>(&self, call: &'a Call) -> Vec<&'a str> {
        let arguments = call.arguments.iter().map(String::as_str);
        let mut callees: Vec<&str> = match call.name.as_str() {
            "at_end" | "eval" | "trap" => arguments.flat_map(|code| code.split([' ', ';', '\n'])).collect(),
            // Their arguments are the names of records and faults.
            "fail" | "put" | "pute" => Vec::new(),
            name if self.function_names.contains(name) => arguments.collect(),
            _ => Vec::new(),
        };
        callees.retain(|word| self.function_names.contains(*word));

        callees.extend(
            [Some(call.name.as_str()), find_run_argument(call)]
                .into_iter()
                .flatten()
                .filter(|name| must_be_function(name)),
        );
        callees
    }

    /// Follows the calls from the commands outside functions. A function that is never reached may lack its callees.
    fn find_undefined_calls(&self, parts: &[Part]) -> BTreeSet<UndefinedCall> {
        let texts: Vec<&ShellText> = parts.iter().map(|part| &self.parsed[&part.text]).collect();
        let mut definitions: BTreeMap<&str, Vec<&Function>> = BTreeMap::new();
        for function in texts.iter().flat_map(|text| &text.functions) {
            definitions.entry(&function.name).or_default().push(function);
        }

        let mut pending: Vec<(&str, &[Call])> = texts.iter().map(|text| (SCRIPT, text.calls.as_slice())).collect();
        let mut reached = BTreeSet::new();
        let mut undefined = BTreeSet::new();
        while let Some((caller, calls)) = pending.pop() {
            for callee in calls.iter().flat_map(|call| self.list_callees(call)) {
                let Some(functions) = definitions.get(callee) else {
                    undefined.insert(UndefinedCall { caller: caller.to_owned(), callee: callee.to_owned() });
                    continue;
                };
                if reached.insert(callee) {
                    pending.extend(functions.iter().map(|function| (callee, function.calls.as_slice())));
                }
            }
        }
        undefined
    }

    /// A file that both the service manager and another fragment load repeats the same code, which does not count.
    fn find_redefinitions(&self, parts: &[Part]) -> Vec<Redefinition> {
        let mut sources: BTreeMap<&str, &str> = BTreeMap::new();
        let mut found = Vec::new();
        for part in parts {
            for function in &self.parsed[&part.text].functions {
                if sources.insert(&function.name, &function.source).is_some_and(|earlier| earlier != function.source) {
                    found.push(Redefinition { fragment: part.fragment, name: function.name.clone() });
                }
            }
        }
        found
    }
}

#[test]
fn every_script_is_valid_for_sh() {
    let mut checked = BTreeSet::new();
    for manager in list_managers() {
        for entry_point in EntryPoint::ALL {
            let script = entry_point.assemble(manager.implementation);
            if checked.insert(script.clone()) {
                let output = run_with_input(&["sh", "-n"], &format!("{}{script}", Fragment::Common.text()));
                let error = String::from_utf8_lossy(&output.stderr);
                assert!(output.status.success(), "{entry_point:?} with {}: {error}", manager.name);
            }
        }
    }
}

#[test]
fn every_script_defines_the_functions_that_it_calls() {
    let checker = Checker::new();
    let mut faults = Vec::new();
    let mut unused: Vec<_> = GUARDED_CALLS.to_vec();

    for manager in list_managers() {
        for entry_point in EntryPoint::ALL.iter().filter(|entry_point| !is_refused(**entry_point, &manager)) {
            for UndefinedCall { caller, callee } in checker.find_undefined_calls(&list_parts(*entry_point, &manager)) {
                let call = (caller.as_str(), callee.as_str());
                unused.retain(|guarded| *guarded != call);
                if !GUARDED_CALLS.contains(&call) {
                    faults.push(format!("{entry_point:?} with {}: {caller} calls {callee}", manager.name));
                }
            }
        }
    }

    assert!(faults.is_empty(), "add the fragment that defines it, or list it in BINARIES: {faults:#?}");
    assert!(unused.is_empty(), "remove from GUARDED_CALLS: {unused:?}");
}

#[test]
fn a_script_redefines_only_the_declared_functions() {
    let checker = Checker::new();
    let manager_functions = list_manager_functions();
    let mut faults = Vec::new();
    let mut unused: Vec<_> = REDEFINITIONS.to_vec();

    for manager in list_managers() {
        for entry_point in EntryPoint::ALL {
            for Redefinition { fragment, name } in checker.find_redefinitions(&list_parts(*entry_point, &manager)) {
                let redefinition = (fragment.unwrap(), name.as_str());
                unused.retain(|declared| *declared != redefinition);

                // Detection may load one manager, find that it is not in use, and load the next one over it.
                let is_detection = manager.name == DETECTED
                    && fragment == Some(Fragment::Service)
                    && manager_functions.contains(&name);
                if !is_detection && !REDEFINITIONS.contains(&redefinition) {
                    faults.push(format!("{entry_point:?} with {}: {redefinition:?}", manager.name));
                }
            }
        }
    }

    assert!(faults.is_empty(), "rename the function, or list it in REDEFINITIONS: {faults:#?}");
    assert!(unused.is_empty(), "remove from REDEFINITIONS: {unused:?}");
}

#[test]
fn every_manager_defines_the_documented_functions() {
    let documented = list_manager_functions();
    assert!(documented.len() > 20, "{documented:?}");

    for manager in list_managers() {
        let defined = parse_shell(manager.implementation.script()).functions;
        for name in &documented {
            assert!(defined.iter().any(|function| function.name == *name), "{} lacks {name}", manager.name);
        }
    }
}

#[test]
fn every_fragment_is_part_of_a_script() {
    let used: Vec<Fragment> = EntryPoint::ALL.iter().flat_map(|entry_point| entry_point.list_fragments()).collect();
    for fragment in Fragment::ALL {
        assert!(used.contains(fragment), "{fragment:?} is unused");
    }
}

#[test]
fn calls_are_followed_through_substitutions_arguments_and_traps() {
    let text = r#"
        within() { shift; "$@"; }
        is_up() { [ -n "$(read_state)" ]; }
        clean_up() { case $1 in mistaken_for_a_call) remove_files ;; esac; }
        unreached() { never_called; }
        within 5 is_up
        within 5 is_misspelled
        trap 'clean_up; exit' EXIT
    "#;
    let parts = [Part { fragment: None, text: text.to_owned() }];
    let mut checker = Checker::default();
    checker.add_parts(&parts);

    let undefined = checker.find_undefined_calls(&parts);
    let undefined: Vec<_> = undefined.iter().map(|call| (call.caller.as_str(), call.callee.as_str())).collect();
    assert_eq!(undefined, [("clean_up", "remove_files"), ("is_up", "read_state"), (SCRIPT, "is_misspelled")]);
}
