//! The entry point. All logic is in the library crate.

fn main() -> std::process::ExitCode {
    etcdops::cli::run(std::env::args_os()).into()
}
