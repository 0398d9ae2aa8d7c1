//! Reads the commands of a hint from `health -o json`, for the simulation and for the lab.

use serde_json::Value;

/// Problems that a healthy cluster has because of its size or version, or because a host is permanently lost.
const PERMANENT: [&str; 3] = ["even-voter-count", "alarms-unknown", "dead-host-unfenced"];

/// The maximum number of hints that it may take to repair one fault.
pub const ROUNDS: usize = 3;

/// The first problem, and its commands.
#[derive(Clone, Debug)]
pub struct Advice {
    pub code: String,
    pub text: String,
    pub hint: String,
    /// The commands that change something and have no placeholder, in the order of the hint.
    pub steps: Vec<Step>,
}

#[derive(Clone, Debug)]
pub struct Step {
    pub argv: Vec<String>,
    /// Only commands come before it in the hint, so no person has to act or decide first.
    pub is_unconditional: bool,
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

/// Whether the command only displays information.
fn is_diagnostic(argv: &[String]) -> bool {
    let words: Vec<&str> = argv.iter().skip(1).map(String::as_str).collect();
    match words.as_slice() {
        ["health", flags @ ..] => !flags.contains(&"--accept-state"),
        ["logs" | "config" | "members" | "top" | "history", ..] | ["runs" | "backups", "list" | "show" | "get", ..] => {
            true
        }
        other => matches!(other, ["alarms" | "certs"]),
    }
}

impl Advice {
    /// Returns `None` if the JSON output of `health` has no problem that can be solved.
    pub fn first(health: &Value) -> Option<Self> {
        let mut problems = health["problems"].as_array().unwrap().iter();
        let problem = problems.find(|problem| PERMANENT.iter().all(|code| problem["code"] != *code))?;

        let hint = text(&problem["hint"]);
        let commands = problem["commands"].as_array().unwrap().iter().filter(|command| command["runnable"] == true);
        let steps = commands.map(|command| {
            let argv: Vec<String> = command["argv"].as_array().unwrap().iter().map(text).collect();
            let mut leading = hint.lines().take_while(|line| line.starts_with("etcdops "));
            Step { is_unconditional: leading.any(|line| line == argv.join(" ")), argv }
        });
        let steps = steps.filter(|step| !is_diagnostic(&step.argv)).collect();

        Some(Self { code: text(&problem["code"]), text: text(&problem["text"]), hint, steps })
    }
}

impl Step {
    /// Whether the command is `recover` without a method.
    pub fn opens_menu(&self) -> bool {
        self.argv[1..] == ["recover"]
    }

    /// Chooses an option from the JSON output of `recover`: the recommended one, or else the first that is not refused.
    pub fn choose(&self, menu: &Value) -> Option<Self> {
        let mut possible = menu["choices"].as_array().unwrap().iter().filter(|choice| choice["refused"].is_null());
        let recommended = possible.clone().find(|choice| choice["way"] == menu["recommended"]);
        let command = text(&recommended.or_else(|| possible.next())?["command"]);
        let argv = command.split(' ').map(str::to_owned).collect();
        Some(Self { argv, is_unconditional: self.is_unconditional && recommended.is_some() })
    }

    /// The command line that runs without a prompt.
    pub fn confirmed(argv: &[String]) -> Vec<&str> {
        argv.iter().map(String::as_str).chain((argv[1] != "health").then_some("--yes")).collect()
    }
}
