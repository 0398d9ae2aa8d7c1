//! Edits the inventory's text in place, so that comments and all other lines stay as they are. Each edit returns
//! the new text, or the reason why it is not safe.

use serde_json::Value;

use super::Inventory;
use super::address::{parse_address, to_https_at};
use crate::base::diff::align_lines;
use crate::base::yaml::SourceFile;
use crate::base::yaml::edit::{add_entry, insert_after, pointer, remove, set};
use crate::cluster::host::{ClusterConfig, Host, Shell, TlsFiles};

/// Removes and adds endpoints of a cluster. Nothing changes if the cluster lists none.
pub fn with_endpoints(text: &str, cluster: &str, removed: &[String], added: &[String]) -> Result<String, String> {
    let list = pointer(["clusters", cluster, "endpoints"]);
    let listed = find_value(text, &list).unwrap_or_default();
    if let Some(joined) = listed.as_str() {
        return edit_comma_separated_urls(text, &list, joined, removed, added);
    }
    let Some(listed) = listed.as_array().filter(|listed| !listed.is_empty()) else {
        return Ok(text.to_owned());
    };
    let listed: Vec<&str> = listed.iter().map(|url| url.as_str().unwrap_or_default()).collect();

    let is_removed = |url: &str| removed.iter().any(|old| is_same_url(old, url));
    let mut joining = added.iter().filter(|url| !listed.iter().any(|known| is_same_url(known, url))).peekable();
    if joining.peek().is_none() && listed.iter().all(|url| is_removed(url)) {
        return Err("the list of endpoints would be empty".to_owned());
    }

    let mut changed = text.to_owned();
    let mut count = listed.len();
    // In reverse, so that the remaining indexes stay valid.
    for (index, _) in listed.iter().enumerate().rev().filter(|(_, url)| is_removed(url)) {
        let item = format!("{list}/{index}");
        let edited = match joining.next() {
            Some(url) => set(&changed, &item, url),
            None => {
                count -= 1;
                remove(&changed, &item)
            }
        };
        changed = edited.ok_or_else(|| not_found_error(listed[index]))?;
    }

    for url in joining {
        changed = insert_after(&changed, &format!("{list}/{}", count - 1), url).ok_or_else(|| not_found_error(url))?;
        count += 1;
    }
    Ok(changed)
}

fn edit_comma_separated_urls(
    text: &str,
    path: &str,
    joined: &str,
    removed: &[String],
    added: &[String],
) -> Result<String, String> {
    let listed: Vec<&str> = joined.split(',').map(str::trim).collect();
    let staying = listed.iter().copied().filter(|url| !removed.iter().any(|old| is_same_url(old, url)));
    let joining = added.iter().map(String::as_str).filter(|url| !listed.iter().any(|known| is_same_url(known, url)));
    let urls: Vec<&str> = staying.chain(joining).collect();

    if urls.is_empty() {
        return Err("the list of endpoints would be empty".to_owned());
    }
    if urls == listed {
        return Ok(text.to_owned());
    }
    set(text, path, &urls.join(",")).ok_or_else(|| not_found_error(joined))
}

/// Replaces the peer URL of a host, if the inventory has one.
pub fn with_peer_url(text: &str, cluster: &str, host: &str, url: &str) -> Result<String, String> {
    let path = pointer(["clusters", cluster, "hosts", host, "peer_url"]);
    match find_value(text, &path) {
        Some(Value::String(known)) if !is_same_url(&known, url) => {
            set(text, &path, url).ok_or_else(|| not_found_error(&known))
        }
        _ => Ok(text.to_owned()),
    }
}

/// Makes all URLs of a cluster use TLS, and adds those of `files` that the cluster lacks. `port`
/// replaces that of the plain client URLs.
pub fn with_tls(text: &str, cluster: &str, files: &TlsFiles, port: Option<u16>) -> Result<String, String> {
    let written = read_cluster(text, cluster).ok_or_else(|| not_found_error(cluster))?;
    let mut text = text.to_owned();

    for url_pointer in list_url_pointers(&text, cluster) {
        let Some(Value::String(urls)) = find_value(&text, &url_pointer) else { continue };
        let port = port.filter(|_| !url_pointer.ends_with("/peer_url"));
        let listed: Vec<&str> = urls.split(',').map(str::trim).collect();

        let mut secure = Vec::new();
        for url in &listed {
            // A URL without a scheme means https:// once the cluster has TLS files.
            let plain = parse_address(url, written.tls.is_used()).ok().filter(|address| !address.is_https);
            secure.push(plain.map_or_else(|| (*url).to_owned(), |address| to_https_at(&address.url(), port)));
        }
        if secure != listed {
            text = set(&text, &url_pointer, &secure.join(",")).ok_or_else(|| not_found_error(&urls))?;
        }
    }

    let missing = list_missing_tls_keys(&written.tls, files);
    let section = pointer(["clusters", cluster, "tls"]);
    for (key, path) in missing {
        let path = Value::from(path).to_string();
        let edited = match find_value(&text, &section) {
            Some(_) => add_entry(&text, &section, key, None, &path),
            None => add_entry(&text, &pointer(["clusters", cluster]), "tls", Some(key), &path),
        };
        text = edited.ok_or_else(|| not_found_error("tls"))?;
    }

    match read_cluster(&text, cluster) {
        Some(edited) if edited == edited.with_https(None) => Ok(text),
        _ => Err("the edited inventory would be invalid".to_owned()),
    }
}

/// The JSON pointers at which a cluster may have URLs.
fn list_url_pointers(text: &str, cluster: &str) -> Vec<String> {
    let endpoints = pointer(["clusters", cluster, "endpoints"]);
    let mut pointers = match find_value(text, &endpoints) {
        Some(Value::Array(urls)) => (0..urls.len()).map(|index| format!("{endpoints}/{index}")).collect(),
        _ => vec![endpoints],
    };

    if let Some(Value::Object(hosts)) = find_value(text, &pointer(["clusters", cluster, "hosts"])) {
        for host in hosts.keys() {
            pointers.extend(["peer_url", "client_url"].map(|key| pointer(["clusters", cluster, "hosts", host, key])));
        }
    }
    pointers
}

fn list_missing_tls_keys(written: &TlsFiles, wanted: &TlsFiles) -> Vec<(&'static str, String)> {
    let files =
        [("ca", &written.ca, &wanted.ca), ("cert", &written.cert, &wanted.cert), ("key", &written.key, &wanted.key)];

    let mut missing = Vec::new();
    for (key, written, wanted) in files {
        // A relative path in the inventory would start at its directory.
        if let (None, Some(path)) = (written, wanted) {
            let absolute = std::path::absolute(path).unwrap_or_else(|_| path.clone());
            missing.push((key, absolute.display().to_string()));
        }
    }
    if let (None, Some(location)) = (&written.ca_key, &wanted.ca_key) {
        missing.push(("ca_key", location.clone()));
    }
    missing
}

/// Removing the last host also removes `hosts:`, because the inventory allows no empty list.
pub fn without_host(text: &str, cluster: &str, host: &str) -> Result<String, String> {
    let hosts = pointer(["clusters", cluster, "hosts"]);
    let Some(Value::Object(listed)) = find_value(text, &hosts) else { return Ok(text.to_owned()) };
    if !listed.contains_key(host) {
        return Ok(text.to_owned());
    }

    let path = if listed.len() == 1 { hosts } else { hosts + &pointer([host]) };
    remove(text, &path).ok_or_else(|| not_found_error(host))
}

/// Adds each host to `hosts:`, unless it is there already or is derived from `endpoints`.
pub fn with_hosts(text: &str, cluster: &str, hosts: &[Host]) -> Result<String, String> {
    let mut text = text.to_owned();
    // Listing one host can change which others are derived from the endpoints, so the result is read again each time.
    for _ in 0..=hosts.len() {
        let known = read_cluster(&text, cluster).ok_or("the edited inventory would be invalid")?;
        let Some(missing) = hosts.iter().find(|host| known.host(&host.name).is_none()) else { break };
        text = with_host(&text, cluster, missing).ok_or_else(|| not_found_error(&missing.name))?;
    }
    Ok(text)
}

fn with_host(text: &str, cluster: &str, host: &Host) -> Option<String> {
    let destination = match &host.shell {
        Shell::Ssh { destination, .. } if *destination != host.name => Some(destination),
        _ => None,
    };
    let keys = [("peer_url", host.peer_url.as_ref()), ("client_url", host.client_url.as_ref()), ("ssh", destination)];
    let fields = keys.into_iter().filter_map(|(key, value)| Some(format!("{key}: {}", Value::from(value?.as_str()))));
    let body = format!("{{{}}}", fields.collect::<Vec<_>>().join(", "));

    let hosts = pointer(["clusters", cluster, "hosts"]);
    match find_value(text, &hosts) {
        Some(_) => add_entry(text, &hosts, &host.name, None, &body),
        None => add_entry(text, &pointer(["clusters", cluster]), "hosts", Some(&host.name), &body),
    }
}

/// A cluster as the text defines it, or `None` if the text has no valid entry for it.
pub fn read_cluster(text: &str, cluster: &str) -> Option<ClusterConfig> {
    let inventory =
        Inventory::load_valid_entries(&SourceFile::new("", text), std::env::var_os("HOME").map(Into::into)).ok()?;
    Some(inventory.cluster(cluster)?.config.clone())
}

fn find_value(text: &str, pointer: &str) -> Option<Value> {
    let mut document: Value = serde_yaml::from_str(text).ok()?;
    document.pointer_mut(pointer).map(Value::take)
}

fn is_same_url(one: &str, other: &str) -> bool {
    // The file may leave out the scheme or the port.
    let host_and_port = |url: &str| parse_address(url, false).ok().map(|address| address.host_and_port());
    let is_short = !one.contains("://") || !other.contains("://");
    one.trim_end_matches('/').eq_ignore_ascii_case(other.trim_end_matches('/'))
        || is_short && host_and_port(one).is_some() && host_and_port(one) == host_and_port(other)
}

fn not_found_error(what: &str) -> String {
    format!("cannot locate {what} in the file")
}

/// One hunk, as `diff -u` shows it: from the first line that differs to the last, with three lines around it.
pub fn format_diff(name: &str, old: &str, new: &str) -> String {
    const CONTEXT_LINES: usize = 3;

    let before: Vec<&str> = old.lines().collect();
    let after: Vec<&str> = new.lines().collect();

    let common_prefix = before.iter().zip(&after).take_while(|(one, other)| one == other).count();
    let max_suffix = before.len().min(after.len()) - common_prefix;
    let pairs_from_end = before.iter().rev().zip(after.iter().rev());
    let common_suffix = pairs_from_end.take(max_suffix).take_while(|(one, other)| one == other).count();

    let start = common_prefix.saturating_sub(CONTEXT_LINES);
    let end = |line_count: usize| (line_count - common_suffix + CONTEXT_LINES).min(line_count);
    let old_hunk = &before[start..end(before.len())];
    let new_hunk = &after[start..end(after.len())];

    let mut lines = vec![
        format!("--- {name}"),
        format!("+++ {name}"),
        format!("@@ -{},{} +{},{} @@", start + 1, old_hunk.len(), start + 1, new_hunk.len()),
    ];
    lines.extend(align_lines(old_hunk, new_hunk));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(host: &str) -> String {
        format!("https://{host}:2379")
    }

    fn edited(text: &str, old: &[&str], new: &[&str]) -> String {
        let urls = |hosts: &[&str]| hosts.iter().map(|host| url(host)).collect::<Vec<_>>();
        with_endpoints(text, "c", &urls(old), &urls(new)).unwrap()
    }

    const FLOW: &str =
        "clusters:\n  c: # ours\n    endpoints: [\"https://a:2379\", \"https://b:2379\"] # two\n    api: direct\n";
    const BLOCK: &str = "clusters:\n  c:\n    endpoints:\n      # first floor\n      - https://a:2379   # oldest\n      - 'https://b:2379/' # upstairs\n    api: direct\n";

    #[test]
    fn a_host_that_left_the_endpoints_is_listed_under_hosts() {
        for hosts in [
            "",
            "    hosts:\n      s: {peer_url: 'http://10.0.0.4:2380'}\n",
            "    hosts: {s: {peer_url: 'http://10.0.0.4:2380'}}\n",
        ] {
            let text = format!(
                "clusters:\n  c:\n    endpoints: [http://10.0.0.1:2379, 10.0.0.2:2379, 10.0.0.3:2379] # ours\n{hosts}"
            );
            let before = read_cluster(&text, "c").unwrap().hosts;
            assert_eq!(with_hosts(&text, "c", &before).unwrap(), text);
            let left = with_endpoints(&text, "c", &["http://10.0.0.3:2379".to_owned()], &[]).unwrap();
            assert!(read_cluster(&left, "c").unwrap().host("10.0.0.3").is_none(), "{left}");
            let kept = with_hosts(&left, "c", &before).unwrap();
            let after = read_cluster(&kept, "c").unwrap();
            assert_eq!(after.endpoints, ["http://10.0.0.1:2379", "http://10.0.0.2:2379"]);
            assert!(before.iter().all(|host| after.hosts.contains(host)) && kept.contains("# ours"), "{kept}");
        }
    }

    #[test]
    fn tls_is_added_once_to_each_form_of_a_cluster() {
        let files = TlsFiles {
            ca: Some("/pki/ca.crt".into()),
            cert: Some("/pki/client.crt".into()),
            key: Some("/pki/client.key".into()),
            ca_key: Some("a:/pki/ca.key".to_owned()),
            ..TlsFiles::default()
        };
        for body in [
            " {endpoints: ['http://a:2379', 'b:2379']} # ours",
            "\n    endpoints: http://a:2379, http://b:2379 # ours",
            "\n    tls: {ca: /pki/ca.crt}\n    endpoints:\n      - http://a:2379 # ours\n      - http://b:2379",
            "\n    hosts:\n      a: {client_url: 'http://a:2379', peer_url: 'http://a:2380'} # ours\n      b:\n        client_url: http://b:2379",
        ] {
            let other = "  other: {endpoints: ['http://c:2379']}\n";
            let edited = with_tls(&format!("clusters:\n  c:{body}\n{other}"), "c", &files, None).unwrap();

            let cluster = read_cluster(&edited, "c").unwrap();
            assert_eq!((cluster.endpoints, cluster.tls), (vec![url("a"), url("b")], files.clone()), "{edited}");
            assert!(edited.contains("# ours") && edited.ends_with(other), "{edited}");
            assert_eq!(edited.matches("http://").count(), 1, "{edited}");
            assert_eq!(with_tls(&edited, "c", &files, None), Ok(edited));

            let moved = with_tls(&format!("clusters:\n  c:{body}\n"), "c", &files, Some(2382)).unwrap();
            assert_eq!(read_cluster(&moved, "c").unwrap().endpoints, ["https://a:2382", "https://b:2382"]);
            assert_eq!(moved.contains("https://a:2380"), body.contains("peer_url"), "{moved}");
        }
    }

    #[test]
    fn an_edit_changes_only_the_necessary_bytes() {
        assert_eq!(edited(FLOW, &["b"], &["d"]), FLOW.replace("//b:", "//d:"));
        assert_eq!(edited(FLOW, &[], &["d"]), FLOW.replace("\"] #", "\", \"https://d:2379\"] #"));
        assert_eq!(edited(FLOW, &["b"], &[]), FLOW.replace(", \"https://b:2379\"", ""));
        assert_eq!(edited(FLOW, &["a"], &[]), FLOW.replace("\"https://a:2379\", ", ""));
        assert_eq!(edited(FLOW, &["a", "b"], &["d"]), FLOW.replace("a:2379\", \"https://b", "d"));
        assert_eq!(edited(BLOCK, &["a"], &["d"]), BLOCK.replace("//a:", "//d:"));
        assert_eq!(edited(BLOCK, &["b"], &["d"]), BLOCK.replace("//b:2379/", "//d:2379"));
        assert_eq!(edited(BLOCK, &["a"], &[]), BLOCK.replace("      - https://a:2379   # oldest\n", ""));
        let grown = BLOCK.replace("    api", "      - 'https://d:2379'\n      - 'https://e:2379'\n    api");
        assert_eq!(edited(BLOCK, &[], &["d", "e"]), grown);
        let moved = BLOCK.replace("//b:2379/", "//d:2379").replace("    api", "      - 'https://e:2379'\n    api");
        assert_eq!(edited(BLOCK, &["b"], &["d", "e"]), moved);
    }

    #[test]
    fn nothing_changes_if_the_list_is_correct_or_missing() {
        assert_eq!(edited(FLOW, &[], &["a"]), FLOW);
        assert_eq!(with_endpoints(FLOW, "other", &[url("a")], &[url("d")]), Ok(FLOW.to_owned()));
        assert!(with_endpoints(FLOW, "c", &[url("a"), url("b")], &[]).is_err());
    }

    #[test]
    fn removing_the_last_host_removes_the_list() {
        let without = |text: &str, host: &str| without_host(text, "c", host).unwrap();
        let text = "clusters:\n  c:\n    hosts:\n      a: {ssh: a} # old\n      # new\n      b:\n        ssh: b\n\n      d:\n    api: direct\n";
        assert_eq!(without(text, "a"), text.replace("      a: {ssh: a} # old\n", ""));
        assert_eq!(without(text, "b"), text.replace("      b:\n        ssh: b\n", ""));
        assert_eq!(without(text, "d"), text.replace("      d:\n", ""));
        assert_eq!(without(text, "e"), text);
        let flow = "clusters: {c: {endpoints: ['http://a:1'], hosts: {a: {ssh: a}, b: }}}\n";
        assert_eq!(without(flow, "a"), flow.replace("a: {ssh: a}, b", "b"));
        let one = "clusters:\n  c:\n    hosts:\n      a: {}\n    api: direct\n";
        assert_eq!(without(one, "a"), "clusters:\n  c:\n    api: direct\n");
    }

    #[test]
    fn lines_between_two_changes_are_context() {
        assert_eq!(format_diff("f", "a\nb\nc\n", "x\nb\n"), "--- f\n+++ f\n@@ -1,3 +1,2 @@\n-a\n+x\n b\n-c");
    }

    #[test]
    fn a_new_peer_url_changes_one_line_of_the_diff() {
        let text = "clusters:\n  c:\n    hosts:\n      a: {peer_url: \"https://a:2380\"}\n      b:\n        peer_url: 'https://b:2380' # it's new\n";
        let found = with_peer_url(text, "c", "a", "https://a:2390").unwrap();
        assert_eq!(found, text.replace("a:2380", "a:2390"));
        assert_eq!(
            format_diff("etcdops.yaml", text, &found),
            "--- etcdops.yaml\n+++ etcdops.yaml\n@@ -1,6 +1,6 @@\n clusters:\n   c:\n     hosts:\n-      a: {peer_url: \"https://a:2380\"}\n+      a: {peer_url: \"https://a:2390\"}\n       b:\n         peer_url: 'https://b:2380' # it's new"
        );
        assert_eq!(with_peer_url(text, "c", "b", "https://b:2390").unwrap(), text.replace("b:2380", "b:2390"));
        assert_eq!(with_peer_url(text, "c", "b", "https://b:2380/").unwrap(), text);
    }
}
