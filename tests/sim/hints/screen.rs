//! Reads a failure or a report as an operator does, at 80 columns.

use etcdops::cli::Simulated;

/// The last line of a terminal has the shell's prompt.
const MAX_LINES: usize = 23;

pub struct Screen {
    pub text: String,
}

impl Screen {
    pub fn of_health(ran: &Simulated) -> Self {
        Self { text: ran.stdout.clone() }
    }

    /// The error, without the plan and the progress before it.
    pub fn of_failure(ran: &Simulated) -> Self {
        let lines = ran.stderr.lines().skip_while(|line| !line.starts_with("error: "));
        Self { text: lines.map(|line| format!("{line}\n")).collect() }
    }

    /// The text without its line breaks.
    pub fn words(&self) -> String {
        self.text.split_whitespace().filter(|word| *word != "\\").collect::<Vec<_>>().join(" ")
    }

    /// The commands that end a line.
    pub fn commands(&self) -> Vec<Vec<String>> {
        let joined = self.text.replace("\\\n", " ");
        let commands = joined.lines().filter_map(|line| {
            let line = line.trim_start();
            let start = if line.starts_with("etcdops ") { 0 } else { line.find(": etcdops ")? + 2 };
            Some(line[start..].split_whitespace().map(str::to_owned).collect())
        });
        commands.collect()
    }

    /// Fails unless the text fits on the screen and has no alternatives to its step.
    pub fn check(&self) -> Result<(), String> {
        if self.text.lines().count() > MAX_LINES {
            return Err(format!("the screen is too long:\n{}", self.text));
        }
        let lines = self.text.lines().map(|line| line.trim_start().to_lowercase());
        let mut after_first_command = lines.skip_while(|line| !line.contains("etcdops ")).skip(1);
        if after_first_command.any(|line| line.starts_with("or ") || line.starts_with("otherwise")) {
            return Err(format!("the screen has competing steps:\n{}", self.text));
        }
        Ok(())
    }

    #[track_caller]
    pub fn next_command(&self) -> Vec<String> {
        self.check().unwrap_or_else(|fault| panic!("{fault}"));
        match self.commands().as_slice() {
            [command] => command.clone(),
            _ => panic!("expected one command:\n{}", self.text),
        }
    }

    #[track_caller]
    pub fn assert_contains(&self, part: &str) {
        assert!(self.words().contains(part), "no `{part}` in:\n{}", self.text);
    }
}
