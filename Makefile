# The two commands of the README are `make try` and `make test`. Debian 12 with Rust, as root or through sudo.

export PATH := $(HOME)/.cargo/bin:$(PATH)
ETCDOPS = $${CARGO_TARGET_DIR:-target}/debug/etcdops

.PHONY: try quick test test-pods check lint-scripts soak bench lab dist

# A local cluster of three members, and its health. The build leaves out what only a developer needs.
try:
	tests/setup try
	CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=none cargo build
	$(ETCDOPS) playground up
	$(ETCDOPS) health --timeout 30s
	@echo
	@echo "Now try:  $(ETCDOPS) members        $(ETCDOPS) --help"
	@echo "At last:  $(ETCDOPS) playground down"

# The inner loop: unit, repository and command-line tests, and a sample of the simulation. It skips the tests that need root or etcd.
quick:
	cargo test --lib --test main --no-run
	cargo test --lib -- --skip host::tests::links --skip host::tests::foreign_ --skip host::tests::upgrade
	cargo test --test main -- --skip sim::safety:: --skip etcd:: --skip lab:: --skip released::
	ETCDOPS_SWEEP=restart cargo test --test main sim::safety::every_embedded_runbook

# Every level: unit, simulated world, command line, real etcd on loopback, real hosts in the lab.
test:
	tests/all

# The tests with real Kubernetes, Patroni and container engines. Needs micromamba, which installs Kubernetes.
test-pods:
	tests/all pods

# Format, lints, and files that are generated from the code.
check: lint-scripts
	cargo fmt --check
	cargo clippy --all-targets -- -D warnings
	cargo test --test main generated

# shellcheck and ruff.
lint-scripts:
	tests/setup lint
	tests/lint-scripts

# The tests that take a sample take everything, and those that take minutes are run as well. Hours.
soak:
	tests/setup pods
	PROPTEST_RNG_SEED=$$(date +%s) ETCDOPS_SOAK=1 RUSTC_WORKSPACE_WRAPPER=$(CURDIR)/tests/rustc cargo test -- --include-ignored

# etcdops beside etcdctl and ssh, on the lab.
bench:
	tests/setup pods
	cargo build --release
	tests/bench/run
	tests/bench/recovery
	tests/bench/defrag
	tests/bench/pods

# What is published of a version, in target/dist: a static program, a Debian package, the list of parts, checksums. 11 CPU minutes.
dist:
	tests/setup build
	packaging/dist

# Four real hosts to play with: tests/lab/lab --help
lab:
	tests/setup test
	if [ "$$(id -u)" = 0 ]; then tests/lab/lab up --spare 1 --tls; else sudo tests/lab/lab up --spare 1 --tls; fi
	@echo "Now try:  tests/lab/lab bastion $(CURDIR)/$(ETCDOPS) health        tests/lab/lab --help"
