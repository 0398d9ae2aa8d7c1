//! Reads the keys and values that kube-apiserver stores, without the schemas of its kinds.
//!
//! Every object has the same envelope and metadata. Only a few other fields are known here. All text is untrusted.

mod dependents;
mod detect;
mod edition;
mod key_path;
mod lookup;
mod manifest;
mod message;
mod metadata;
mod object;
mod value;
mod yaml;

#[cfg(test)]
mod tests;

pub use dependents::remove_owner_references;
pub use detect::has_kubernetes;
pub use edition::{Edition, compute_stable_hash};
pub use key_path::{KeyPath, REGISTRY};
pub use lookup::{Likeness, ObjectName};
pub use metadata::{Metadata, OwnerReference};
pub use object::{ClaimReference, CustomResource, Object};
pub use value::{Encryption, Value};
pub use yaml::to_yaml;
