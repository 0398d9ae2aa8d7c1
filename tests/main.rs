//! The one test binary: its modules group the tests by what they need.
#![expect(clippy::disallowed_methods, reason = "tests write and delete their own files")]
#![expect(unreachable_pub, reason = "the helpers in `support` are for all topics")]

mod cli;
mod etcd;
mod lab;
mod released;
mod repo;
mod screens;
mod sim;
mod support;
mod world;
