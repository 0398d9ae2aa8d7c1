//! Finds the parameters of a `local.run` step through which a stored value could choose the code that runs.

use serde_json::Value;

use crate::base::secret::is_variable_name;

/// The parameters whose values come from the plan. All others come from the runbook file.
pub(super) const VARIABLE_PARAMETERS: [&str; 2] = ["env", "secrets"];

/// Variables with which shells, interpreters and common tools find or load code.
const CODE_VARIABLES: &str = "BASHOPTS BASH_ENV CDPATH CLASSPATH EDITOR ENV GCONV_PATH HOME IFS JAVA_TOOL_OPTIONS \
                              KUBECONFIG NODE_OPTIONS NODE_PATH PAGER PATH PERL5LIB PERL5OPT PERLLIB PS4 RUBYLIB \
                              RUBYOPT SHELL SHELLOPTS SSH_ASKPASS SUDO_ASKPASS VISUAL ZDOTDIR";
const CODE_VARIABLE_PREFIXES: [&str; 5] = ["DYLD_", "GIT_", "LD_", "PYTHON", "XDG_"];

/// A parameter that breaks the rules.
#[derive(Debug, PartialEq, Eq)]
pub struct Violation {
    /// The keys that lead to it.
    pub path: Vec<String>,
    pub message: String,
    pub hint: &'static str,
}

/// Checks the parameters as the runbook has written them.
pub fn find_violations(with: &Value) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (parameter, value) in with.as_object().into_iter().flatten() {
        if VARIABLE_PARAMETERS.contains(&parameter.as_str())
            && let Value::Object(variables) = value
        {
            violations.extend(variables.iter().filter_map(|(name, value)| check_variable(parameter, name, value)));
        } else if has_expression(value) {
            violations.push(Violation {
                path: vec![parameter.clone()],
                message: format!("`{parameter}` of `local.run` must be written out, without expressions"),
                hint: "pass each value as in `env: {HOST: \"${{ host }}\"}`, and read it in `script` as \"$HOST\"",
            });
        }
    }
    violations
}

fn check_variable(parameter: &str, name: &str, value: &Value) -> Option<Violation> {
    let path = vec![parameter.to_owned(), name.to_owned()];
    if !is_variable_name(name) {
        let message = format!("invalid variable name `{name}`");
        return Some(Violation { path, message, hint: "use letters, digits and `_`" });
    }
    if selects_code(name) && has_expression(value) {
        let message = format!("`{name}` selects code to run, so it cannot contain an expression");
        return Some(Violation { path, message, hint: "write its value out, or use another name" });
    }
    None
}

fn selects_code(name: &str) -> bool {
    CODE_VARIABLES.split_whitespace().any(|known| known == name)
        || CODE_VARIABLE_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

pub(super) fn has_expression(value: &Value) -> bool {
    value.to_string().contains("${{")
}
