//! Examples for errors about a value that must be a mapping.

use serde_json::Value;

use super::address::check_host_name;

/// The correct form of the key at `pointer`. Plain names in `found` are reused; other text may contain a password.
pub(super) fn mapping_example(pointer: &str, found: &Value) -> Option<String> {
    let name = |value: &Value| value.as_str().filter(|text| check_host_name(text).is_ok()).map(str::to_owned);
    let name_or = |default: &str| name(found).unwrap_or_else(|| default.to_owned());
    let path: Vec<&str> = pointer.split('/').skip(1).collect();
    let endpoints = "{endpoints: [https://etcd-1:2379]}";

    Some(match path.as_slice() {
        [] | ["clusters"] => format!("clusters: {{prod: {endpoints}}}"),
        ["defaults"] => "defaults: {ssh: {user: admin}}".to_owned(),
        ["clusters", cluster] => format!("{cluster}: {endpoints}"),
        ["clusters", _, "hosts"] => {
            let listed = found.as_array().map_or(std::slice::from_ref(found), Vec::as_slice);
            let hosts: Vec<String> = listed.iter().filter_map(name).map(|host| format!("{host}: {{}}")).collect();
            let hosts = if hosts.is_empty() { "etcd-1: {}, etcd-2: {}".to_owned() } else { hosts.join(", ") };
            format!("hosts: {{{hosts}}}")
        }
        ["clusters", _, "hosts", host] => format!("{host}: {{ssh: {}}}", name_or("USER@ADDRESS")),
        [.., "ssh"] => format!("ssh: {{user: {}}}", name_or("USER")),
        [.., "service"] => format!("service: {{unit: {}}}", name_or("etcd")),
        [.., "tls"] => "tls: {ca: ca.crt, cert: client.crt, key: client.key}".to_owned(),
        [.., "kubernetes"] => "kubernetes: {context: CONTEXT, namespace: NAMESPACE, statefulset: NAME}".to_owned(),
        [.., "auth"] => "auth: {user: USER, password_file: FILE}".to_owned(),
        [.., "backups"] => "backups: {store: /var/backups/etcd}".to_owned(),
        [.., "keep"] => "keep: {last: 3, daily: 7}".to_owned(),
        [.., "encrypt"] => "encrypt: {to: PUBLIC_KEY}".to_owned(),
        [.., "freeze"] => "freeze: {on: COMMAND, off: COMMAND}".to_owned(),
        [.., "clients"] => "clients: {stop: COMMAND, start: COMMAND}".to_owned(),
        [.., "hooks"] => format!("hooks: {{before_run: {}}}", name_or("RUNBOOK")),
        [.., "install"] => "install: {package: etcd-server}".to_owned(),
        [.., "health"] => "health: {ignore: [v2-data]}".to_owned(),
        [.., "runs"] => "runs: {keep: 1000}".to_owned(),
        [.., "want"] => "want: {members: 3}".to_owned(),
        _ => return None,
    })
}
