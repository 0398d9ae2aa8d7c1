//! Plans with the calls that earlier releases stored, and that no runbook can contain now.
//!
//! A test plans a runbook with one placeholder for each call, and then puts the stored calls into the plan.

use serde_json::{Value, json};

/// The only call of a step.
pub struct StoredCall {
    pub step: &'static str,
    host: &'static str,
    action: Value,
}

impl StoredCall {
    pub fn new(step: &'static str, host: &'static str, name: &str, with: &Value) -> Self {
        Self { step, host, action: json!({ "name": name, "with": with }) }
    }

    /// The stored form of a reference to a field of this call's output.
    fn output(&self, field: &str) -> Value {
        json!({ "$late": format!("${{{{ {}@{}#{field} }}}}", self.step, self.host) })
    }
}

const INITIAL_CLUSTER: &str = "etcd-1=http://etcd-1:2380";

fn upload_backup(host: &'static str, backup: &str) -> StoredCall {
    let with = json!({ "backup": backup, "mode": "600", "like": "/var/lib/etcd/default/member/snap/db" });
    StoredCall::new("upload", host, "file.put", &with)
}

/// Restores the file of `source` on etcd-1. `option` is `packed` or `lent`.
fn restore_from(source: &StoredCall, into: &str, option: &str, is_set: bool) -> StoredCall {
    let mut with = json!({
        "file": source.output("path"),
        "sha256": source.output("sha256"),
        "into": into,
        "wal_into": null,
        "initial_cluster": INITIAL_CLUSTER,
        "bump": 0,
    });
    with[option] = is_set.into();
    StoredCall::new("restore", "etcd-1", "etcd.restore", &with)
}

/// etcd-1 restores with its own tool.
pub fn restore_with_own_tool(backup: &str, into: &str) -> Vec<StoredCall> {
    let upload = upload_backup("etcd-1", backup);
    let restore = restore_from(&upload, into, "lent", false);
    vec![upload, restore]
}

/// etcd-1 restores with the `etcdutl` of this machine.
pub fn restore_with_lent_tool(backup: &str, into: &str) -> Vec<StoredCall> {
    let upload = upload_backup("etcd-1", backup);
    let tool = StoredCall::new("tool", "etcd-1", "file.put", &json!({ "tool": "etcdutl", "mode": "700" }));
    let restore = restore_from(&upload, into, "lent", true);
    vec![upload, tool, restore]
}

/// etcd-2 builds the data directory of etcd-1.
pub fn restore_on_helper(backup: &str, into: &str) -> Vec<StoredCall> {
    let upload = upload_backup("etcd-2", backup);

    let with = json!({
        "host": "etcd-1",
        "file": upload.output("path"),
        "sha256": upload.output("sha256"),
        "initial_cluster": INITIAL_CLUSTER,
        "name": "etcd-1",
        "bump": 0,
    });
    let pack = StoredCall::new("pack", "etcd-2", "etcd.restore_for", &with);

    let with = json!({ "from": "etcd-2", "file": pack.output("path"), "sha256": pack.output("sha256") });
    let carry = StoredCall::new("carry", "etcd-1", "file.carry", &with);

    let unpack = restore_from(&carry, into, "packed", true);
    vec![upload, pack, carry, unpack]
}

pub fn format_placeholder_runbook(calls: &[StoredCall]) -> String {
    let placeholder = "{file.write: {path: /etc/placeholder, content: x}}";

    let mut text = "title: A plan of an earlier release\nsteps:\n".to_owned();
    for StoredCall { step, host, .. } in calls {
        text += &format!("  - {{id: {step}, hosts: {host}, do: {placeholder}}}\n");
    }
    text
}

/// Replaces the placeholders in the JSON of a plan.
pub fn insert_stored_calls(plan: &mut Value, calls: &[StoredCall]) {
    let steps = plan["steps"].as_array_mut().unwrap();
    for call in calls {
        let step = steps.iter_mut().find(|step| step["path"] == call.step).unwrap();
        step["calls"][0]["action"] = call.action.clone();
    }
}
