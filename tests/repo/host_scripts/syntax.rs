//! The functions that a shell text defines and the commands that it runs, from the syntax tree of shfmt.

use std::io::Write;
use std::process::{Command, Output, Stdio};

use serde_json::Value;

#[derive(Default)]
pub struct ShellText {
    /// Includes the functions that are defined inside another one.
    pub functions: Vec<Function>,
    /// The commands outside functions.
    pub calls: Vec<Call>,
}

pub struct Function {
    pub name: String,
    pub source: String,
    pub calls: Vec<Call>,
}

/// A command, with `$` in place of each expansion.
pub struct Call {
    pub name: String,
    pub arguments: Vec<String>,
}

pub fn run_with_input(argv: &[&str], input: &str) -> Output {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(input.as_bytes()).unwrap();

    let output = Command::new(argv[0]).args(&argv[1..]).stdin(Stdio::from(file.reopen().unwrap())).output();
    output.unwrap_or_else(|error| panic!("failed to run {}, which `tests/setup lint` installs: {error}", argv[0]))
}

pub fn parse_shell(text: &str) -> ShellText {
    let output = run_with_input(&["shfmt", "--language-dialect=posix", "--to-json"], text);
    assert!(output.status.success(), "{}\n{text}", String::from_utf8_lossy(&output.stderr));
    let tree: Value = serde_json::from_slice(&output.stdout).unwrap();

    let mut parsed = ShellText::default();
    visit_node(&tree, text, &mut parsed.functions, &mut parsed.calls);
    parsed
}

fn visit_node(node: &Value, text: &str, functions: &mut Vec<Function>, calls: &mut Vec<Call>) {
    if node["Type"] == "FuncDecl" {
        let name = node["Name"]["Value"].as_str().unwrap().to_owned();
        let offset = |key: &str| usize::try_from(node[key]["Offset"].as_u64().unwrap()).unwrap();
        let mut function = Function { name, source: text[offset("Pos")..offset("End")].to_owned(), calls: Vec::new() };
        visit_node(&node["Body"], text, functions, &mut function.calls);
        functions.push(function);
        return;
    }

    if node["Type"] == "CallExpr"
        && let Some([name, arguments @ ..]) = node["Args"].as_array().map(Vec::as_slice)
    {
        calls.push(Call { name: join_literals(name), arguments: arguments.iter().map(join_literals).collect() });
    }

    match node {
        Value::Array(children) => children.iter().for_each(|child| visit_node(child, text, functions, calls)),
        Value::Object(children) => children.values().for_each(|child| visit_node(child, text, functions, calls)),
        _ => {}
    }
}

fn join_literals(word: &Value) -> String {
    let mut text = String::new();
    for part in word["Parts"].as_array().into_iter().flatten() {
        match part["Type"].as_str() {
            Some("Lit" | "SglQuoted") => text.push_str(part["Value"].as_str().unwrap_or_default()),
            Some("DblQuoted") => text.push_str(&join_literals(part)),
            _ => text.push('$'),
        }
    }
    text
}
