//! The runbook file format, with its parser, checker and catalogue.

pub mod catalogue;
pub mod check;
pub mod command;
mod defaults;
pub mod document;
pub mod embedded;
pub mod lint;
pub mod parse;
pub mod public;
pub mod reference;
pub mod schema;
pub mod scope;
mod shape;
pub mod topics;
pub mod types;

pub use catalogue::Catalogue;
pub use document::Document;
