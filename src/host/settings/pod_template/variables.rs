//! Computes the environment and the flags of etcd in one pod, as kubelet does.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{ConfigMaps, PodTemplate, items, text};
use crate::cluster::statefulset::ObjectKind;
use crate::host::settings::file_keys::find_flag;
use crate::host::settings::reader::{parse_config_file, parse_flags};
use crate::host::settings::shell::{self, ShellContext};
use crate::host::settings::{env_var_name, literal_argument};
use crate::host::systemd::Argument;

/// The most text that expansion may produce for one pod. By default, Linux starts no process with more than 2 MiB.
const MAX_EXPANDED_SIZE: usize = 8 << 20;

/// The environment of etcd in one pod. Flags are included under the names of their variables.
pub(super) type Variables = BTreeMap<String, String>;

/// The variables of one pod while they are being defined.
#[derive(Default)]
struct Environment {
    variables: Variables,
    expanded_size: usize,
}

impl Environment {
    fn count_expanded_bytes(&mut self, bytes: usize) -> Result<(), String> {
        self.expanded_size = self.expanded_size.saturating_add(bytes);
        if self.expanded_size > MAX_EXPANDED_SIZE {
            return Err(format!("the variables of a pod expand to more than {} MiB", MAX_EXPANDED_SIZE >> 20));
        }
        Ok(())
    }

    fn define(&mut self, name: String, value: String) -> Result<(), String> {
        self.count_expanded_bytes(name.len() + value.len())?;
        self.variables.insert(name, value);
        Ok(())
    }

    /// Replaces each `$(NAME)` that has a value, and `$$` with `$`. Inserted text is not expanded again.
    fn expand(&mut self, text: &str) -> Result<String, String> {
        let mut expanded = String::new();
        let mut rest = text;
        // Without a closing parenthesis, each `$(` would search the whole remainder.
        let after_last_reference = text.len() - text.rfind(')').unwrap_or(0);

        while let Some((before, after)) = rest.split_once('$') {
            expanded.push_str(before);
            let reference = after.strip_prefix('(').filter(|_| after.len() > after_last_reference);
            let Some((name, remainder)) = reference.and_then(|inside| inside.split_once(')')) else {
                expanded.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
                continue;
            };

            let value = self.variables.get(name).cloned().unwrap_or_else(|| format!("$({name})"));
            self.count_expanded_bytes(value.len())?;
            expanded.push_str(&value);
            rest = remainder;
        }

        expanded.push_str(rest);
        Ok(expanded)
    }

    /// Counts what a shell could insert into this command line, before the script is read.
    fn count_shell_expansion(&mut self, argv: &[Argument]) -> Result<(), String> {
        let references: usize = argv.iter().map(|word| word.text.matches('$').count()).sum();
        let longest = self.variables.values().map(String::len).max().unwrap_or(0);
        self.count_expanded_bytes(references.saturating_mul(longest))
    }
}

impl PodTemplate {
    /// The names of the ConfigMaps that may have etcd's settings.
    pub fn list_config_maps(&self) -> BTreeSet<String> {
        let container = self.container();
        let whole = items(&container["envFrom"]).map(|source| &source["configMapRef"]);
        let single = items(&container["env"]).map(|variable| &variable["valueFrom"]["configMapKeyRef"]);
        let mut names: BTreeSet<String> =
            whole.chain(single).filter_map(|source| Some(source["name"].as_str()?.to_owned())).collect();

        let files = self.setting("config-file").map_or_default(|path| self.find_mounted_keys(path));
        let objects = files.into_iter().map(|file| file.object);
        names.extend(objects.filter(|object| object.kind == ObjectKind::ConfigMap).map(|object| object.name));
        names
    }

    pub(super) fn read_variables(&self, pod: &str, index: u64, config_maps: &ConfigMaps) -> Result<Variables, String> {
        let mut environment = Environment::default();
        for source in items(&self.container()["envFrom"]) {
            let data = config_maps.get(text(&source["configMapRef"]["name"])).and_then(|map| map["data"].as_object());
            for (key, value) in data.into_iter().flatten() {
                environment.define(format!("{}{key}", text(&source["prefix"])), text(value).to_owned())?;
            }
        }

        for variable in items(&self.container()["env"]) {
            let name = text(&variable["name"]).to_owned();
            let value = match &variable["valueFrom"] {
                Value::Null => Some(environment.expand(text(&variable["value"]))?),
                source => self.read_value_source(source, pod, index, config_maps),
            };
            match value {
                Some(value) => environment.define(name, value)?,
                None => drop(environment.variables.remove(&name)),
            }
        }

        self.add_flags(&mut environment, pod)?;
        self.add_config_file(&mut environment, config_maps)?;
        Ok(environment.variables)
    }

    /// Returns `None` for a value that only the running pod has, or that is in a Secret.
    fn read_value_source(&self, source: &Value, pod: &str, index: u64, config_maps: &ConfigMaps) -> Option<String> {
        match text(&source["fieldRef"]["fieldPath"]) {
            "metadata.name" => Some(pod.to_owned()),
            "metadata.namespace" => Some(self.set.namespace.clone()),
            "metadata.labels['apps.kubernetes.io/pod-index']" => Some(index.to_string()),
            _ => {
                let reference = &source["configMapKeyRef"];
                let data = &config_maps.get(text(&reference["name"]))?["data"];
                Some(data[text(&reference["key"])].as_str()?.to_owned())
            }
        }
    }

    fn add_flags(&self, environment: &mut Environment, pod: &str) -> Result<(), String> {
        let container = self.container();
        let mut argv = Vec::new();
        // Without `command`, the arguments go to the entry point of the image.
        if container["command"].is_null() && text(&container["args"][0]).starts_with('-') {
            argv.push(literal_argument("etcd"));
        }
        for word in items(&container["command"]).chain(items(&container["args"])) {
            argv.push(literal_argument(environment.expand(text(word))?));
        }

        environment.count_shell_expansion(&argv)?;
        let context = ShellContext { environment: &environment.variables, env_files: &[], machine: pod, script: None };
        if let Some(started) = shell::find_indirect_start(&argv, &context) {
            environment.variables.extend(started.environment);
            argv.extend(started.arguments);
        }

        for flag in parse_flags(&argv, |word| &word.text) {
            environment.define(env_var_name(flag.key), flag.value.to_owned())?;
        }
        Ok(())
    }

    fn add_config_file(&self, environment: &mut Environment, config_maps: &ConfigMaps) -> Result<(), String> {
        let Some(path) = environment.variables.get("ETCD_CONFIG_FILE") else { return Ok(()) };
        let files = self.find_mounted_keys(path);
        let mut files = files.iter().filter(|file| file.object.kind == ObjectKind::ConfigMap);
        let content = files.find_map(|file| config_maps.get(&file.object.name)?["data"][&file.key].as_str());

        for (key, value) in content.and_then(parse_config_file).unwrap_or_default() {
            if let Some(flag) = find_flag(&key) {
                environment.define(env_var_name(&flag), value)?;
            }
        }
        Ok(())
    }
}
