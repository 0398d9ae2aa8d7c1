//! `public.yaml` lists only names that exist, and everything that the examples use.

use etcdops::base::yaml::{SourceFile, render};
use etcdops::engine::runbook::catalogue::{Catalogue, list_runbook_files};
use etcdops::engine::runbook::lint::find_internal_uses;
use etcdops::engine::runbook::parse::parse_runbook;
use etcdops::engine::runbook::public::PUBLIC;
use etcdops::engine::runbook::reference::{ReferencePage, list_examples, list_pages};
use etcdops::engine::runbook::topics::list_topics;

use super::docs::top;

fn find_page<'a>(pages: &'a [ReferencePage], sort: &str, name: &str) -> &'a ReferencePage {
    let page = pages.iter().find(|page| page.sort == sort && page.name == name);
    page.unwrap_or_else(|| panic!("the {sort} `{name}` does not exist"))
}

#[test]
fn public_actions_and_conditions_exist_and_require_no_internal_parameter() {
    let pages = list_pages();
    for (sort, section) in [("action", &PUBLIC.actions), ("condition", &PUBLIC.conditions)] {
        for (name, parameters) in section.entries() {
            let page = find_page(&pages, sort, name);
            for parameter in parameters {
                assert!(page.parameters.iter().any(|known| known.name == *parameter), "{name} lacks `{parameter}`");
            }
            for parameter in page.parameters.iter().filter(|parameter| parameter.required) {
                assert!(!parameter.internal, "{name} requires the internal `{}`", parameter.name);
            }
        }
    }
}

#[test]
fn public_outputs_exist_and_belong_to_public_actions() {
    let pages = list_pages();
    for (name, outputs) in PUBLIC.outputs.entries() {
        let page = find_page(&pages, "action", name);
        assert!(!page.internal, "{name}");
        for output in outputs {
            assert!(page.output.iter().any(|known| known.name == output.as_str()), "{name} lacks `{output}`");
        }
    }
}

#[test]
fn public_fields_exist() {
    let topics = list_topics();
    for (owner, fields) in PUBLIC.fields.entries() {
        let topic = topics.iter().find(|topic| topic.sort != "language" && topic.name == owner.as_str());
        let topic = topic.unwrap_or_else(|| panic!("`{owner}` is neither a variable nor a type"));
        for field in fields {
            assert!(topic.entries.iter().any(|known| known.name == *field), "{owner} lacks `{field}`");
        }
    }
}

#[test]
fn public_runbooks_exist_and_require_no_internal_parameter() {
    let catalogue = Catalogue::embedded();
    for (name, parameters) in PUBLIC.runbooks.entries().iter().chain(PUBLIC.includes.entries()) {
        let runbook = &catalogue.load(name).unwrap().runbook;
        for parameter in parameters {
            assert!(runbook.parameters.contains_key(parameter), "{name} lacks `{parameter}`");
        }
        for parameter in runbook.parameters.keys().filter(|parameter| runbook.requires_parameter(parameter)) {
            assert!(parameters.contains(parameter), "{name} requires the internal `{parameter}`");
        }
    }
}

#[test]
fn the_examples_use_only_public_names() {
    let mut sources = Vec::new();
    for path in list_runbook_files(&top().join("runbooks/examples")).unwrap() {
        sources.push(SourceFile::new(path.display().to_string(), std::fs::read_to_string(&path).unwrap()));
    }
    assert!(!sources.is_empty());
    for (name, steps) in list_examples() {
        sources.push(SourceFile::new(format!("{name} in common.yaml"), format!("title: Example\nsteps:\n{steps}")));
    }

    let catalogue = Catalogue::embedded();
    for source in sources {
        let uses = find_internal_uses(&parse_runbook(source.clone()).unwrap(), &catalogue);
        assert!(uses.is_empty(), "{}", render(&uses, &source, false, None));
    }
}
