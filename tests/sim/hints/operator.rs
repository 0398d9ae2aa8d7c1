//! An operator who follows the first hint of `health` to the letter, without understanding its text.

use etcdops::session::Exit;
use serde_json::Value;

use super::bastion::Bastion;
use super::screen::Screen;
use super::{SETTLE, colleague};
use crate::support::hints::{Advice, ROUNDS, Step};
use crate::world::World;

pub struct Operator<'a> {
    bastion: &'a Bastion,
    world: &'a World,
    transcript: String,
    /// The commands that have run. The same hint again leads to its next command.
    done: Vec<Vec<String>>,
}

impl<'a> Operator<'a> {
    pub fn new(bastion: &'a Bastion, world: &'a World) -> Self {
        Self { bastion, world, transcript: String::new(), done: Vec::new() }
    }

    pub fn expect_no_problem(&mut self) -> Result<(), String> {
        match self.health()? {
            Some(_) => Err(self.failure("false alarm before the fault")),
            None => Ok(()),
        }
    }

    /// Follows hints until no problem is left, and returns the transcript.
    ///
    /// `repair` is what only a person can do. It is done once, when a hint does not start with a command. With
    /// `may_need_decision`, the hints may end in a choice that only a person can make. All acknowledged writes up to
    /// number `writes` must survive.
    pub fn follow(
        mut self,
        mut repair: Option<impl FnOnce()>,
        may_need_decision: bool,
        writes: u64,
    ) -> Result<String, String> {
        let mut followed: Vec<String> = Vec::new();
        let mut endpoints_are_current = false;
        self.compare_with_recover()?;
        while let Some(advice) = self.health()? {
            let adds_member = advice.steps.first().is_some_and(|step| step.is_unconditional);
            if advice.code == "stray-endpoint" && !adds_member && !endpoints_are_current {
                self.transcript += "(a person updates the endpoints in the inventory)\n";
                self.bastion.update_endpoints();
                endpoints_are_current = true;
                continue;
            }
            let steps = self.steps(&advice)?;
            if steps.first().is_none_or(|step| !step.is_unconditional)
                && let Some(repair) = repair.take()
            {
                self.transcript += "(a person repairs the fault)\n";
                repair();
                self.world.advance(SETTLE);
                continue;
            }
            let mut steps: Vec<Step> = steps.into_iter().filter(|step| !self.done.contains(&step.argv)).collect();
            if steps.is_empty() {
                return if may_need_decision { Ok(self.transcript) } else { Err(self.failure("dead end")) };
            }
            // Commands with a condition may be alternatives, so `health` runs again after each.
            steps.truncate(steps.iter().take_while(|step| step.is_unconditional).count().max(1));
            // A hint with several commands counts once, although `health` drops the commands that are done.
            if !followed.contains(&advice.code) {
                followed.push(advice.code);
            }
            if followed.len() > ROUNDS {
                return Err(self.failure("too many rounds"));
            }
            for step in steps {
                self.execute(step.argv)?;
            }
            endpoints_are_current = false;
        }
        self.verify(writes)
    }

    fn health(&mut self) -> Result<Option<Advice>, String> {
        let document = self.json("health")?;
        let advice = Advice::first(&document);
        colleague::compare(self.bastion, &document).map_err(|difference| self.failure(&difference))?;
        if document["verdict"] != "healthy" {
            self.check_screen()?;
        }
        if let Some(Advice { code, text, hint, .. }) = &advice {
            self.transcript += &format!("[{code}] {text}\n  > {}\n", hint.replace('\n', "\n  > "));
        } else if document["verdict"] != "healthy" {
            return Err(self.failure(&format!("no problem explains the verdict {}", document["verdict"])));
        }
        Ok(advice)
    }

    /// If a member is broken, missing or different, `recover` begins with the step of `health`.
    fn compare_with_recover(&self) -> Result<(), String> {
        let health = self.json("health")?;
        let first = &health["problems"][0];
        let code = first["code"].as_str().unwrap_or_default();
        let is_about_members = ["member-", "members-", "quorum-lost", "majority-", "revision-decreased", "split-brain"];
        if !is_about_members.iter().any(|start| code.starts_with(start)) || code == "member-restarted" {
            return Ok(());
        }

        let menu = self.json("recover")?;
        let commands = |problem: &Value| -> Vec<Value> {
            problem["commands"].as_array().into_iter().flatten().map(|command| command["argv"].clone()).collect()
        };
        if commands(first) != commands(&menu["problem"]) {
            return Err(self.failure(&format!("`health` has {first:#}, but `recover` has {:#}", menu["problem"])));
        }

        let has_option = menu["choices"].as_array().unwrap().iter().any(|choice| choice["refused"].is_null());
        if first["hint"] == "etcdops recover" && !has_option && menu["full"].is_null() {
            return Err(self.failure(&format!("`health` points to a menu without options: {menu:#}")));
        }
        Ok(())
    }

    /// A person gets one screen with one command, whose plan passes unless a repair has to come first.
    fn check_screen(&self) -> Result<(), String> {
        let screen = Screen::of_health(&self.bastion.run(&["etcdops", "health"]));
        screen.check().map_err(|fault| self.failure(&fault))?;

        if screen.words().contains("cannot run yet") {
            return Err(self.failure(&format!("the first advice is refused:\n{}", screen.text)));
        }
        Ok(())
    }

    /// The commands of the hint. The menu of `recover` is replaced by the option to choose there.
    fn steps(&mut self, advice: &Advice) -> Result<Vec<Step>, String> {
        let mut steps = Vec::new();
        for step in &advice.steps {
            if !step.opens_menu() {
                steps.push(step.clone());
            } else if let Some(option) = step.choose(&self.json("recover")?) {
                steps.push(option);
            } else if step.is_unconditional {
                let menu = self.bastion.run(&["etcdops", "recover", "--plan"]);
                self.transcript += &format!("$ etcdops recover\n{}{}", menu.stdout, menu.stderr);
            }
        }
        Ok(steps)
    }

    fn json(&self, command: &str) -> Result<Value, String> {
        let ran = self.bastion.run(&["etcdops", command, "-o", "json"]);
        serde_json::from_str(&ran.stdout)
            .map_err(|_| self.failure(&format!("{command} printed no JSON: {}", ran.stderr)))
    }

    fn execute(&mut self, argv: Vec<String>) -> Result<(), String> {
        self.transcript += &format!("$ {}\n", argv.join(" "));
        let ran = self.bastion.run(&Step::confirmed(&argv));
        if ran.exit != Exit::Done && argv[1] != "health" {
            let lines: Vec<&str> = ran.stderr.lines().collect();
            self.transcript += &(lines[lines.len().saturating_sub(14)..].join("\n") + "\n");
            return Err(self.failure(&format!("the command ended with {:?}", ran.exit)));
        }
        self.done.push(argv);
        self.world.advance(SETTLE);
        Ok(())
    }

    fn verify(self, writes: u64) -> Result<String, String> {
        let (lacking, corrupt) = (self.world.hosts_without_writes(writes), self.world.corrupt_hosts());
        if !lacking.is_empty() {
            return Err(self.failure(&format!("acknowledged writes are missing on {lacking:?}")));
        }
        if !corrupt.is_empty() {
            return Err(self.failure(&format!("the data is corrupt on {corrupt:?}")));
        }
        if !self.world.write() {
            return Err(self.failure("the cluster refuses writes"));
        }
        Ok(self.transcript)
    }

    fn failure(&self, reason: &str) -> String {
        format!("{}!!! {reason}\n", self.transcript)
    }
}
