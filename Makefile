# The two commands of the README are `make try` and `make test`. tests/setup installs what each target needs.

export PATH := $(HOME)/.cargo/bin:$(PATH)
ETCDOPS = $${CARGO_TARGET_DIR:-target}/debug/etcdops
PLAYGROUND = $${XDG_DATA_HOME:-$$HOME/.local/share}/etcdops/playground/inventory.yaml

.PHONY: try recording quick test test-slow test-sweep test-pods test-dist durations check lint-scripts soak sequences gameday bench lab dist

# A local cluster with sample keys, a backup and spare hosts, and its health. The build leaves out what only a developer needs.
try:
	tests/setup try
	CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=none cargo build
	@$(ETCDOPS) playground up --sample >/dev/null
	@echo
	@env -u ETCDOPS_ENDPOINTS ETCDOPS_PROGRAM="$(ETCDOPS)" $(ETCDOPS) --config "$(PLAYGROUND)" --cluster playground health --timeout 30s
	@echo
	@echo "Next:"
	@echo "  $(ETCDOPS) playground tour    # the main commands in five minutes"
	@echo "  $(ETCDOPS) --help"
	@echo "  $(ETCDOPS) playground down    # stop and delete the cluster"

# The README's recording of a recovery in the playground.
recording:
	tests/setup recording
	CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=none cargo build
	packaging/record $(ETCDOPS) docs/recovery.svg

# The inner loop: unit, repository and command-line tests, and a sample of the simulation. It skips the tests that need root or etcd.
quick:
	tests/setup nextest
	cargo test --lib --test main --no-run
	cargo test --lib -- --skip host::tests::links --skip host::tests::foreign_ --skip host::tests::upgrade
	cargo nextest run --test main --filterset "$$(tests/tiers quick)"
	ETCDOPS_SWEEP=restart cargo nextest run --test main sim::safety::every_embedded_runbook

# tests/tiers says which tests the next four targets run. FILTER=REGEX selects tests by name, and PART=k/n one of n parts.

# Lints, the fast tests, and the main commands on real hosts. ALSO names more tiers.
test:
	tests/run test $(ALSO)

# The tests on real etcd and real hosts that CI does not run. Needs micromamba, which installs Kubernetes.
test-slow:
	tests/run slow

# The long simulations. CI does not run these either.
test-sweep:
	tests/run sweep

# The shorter tests with real Kubernetes, Patroni and container engines. Needs micromamba.
test-pods:
	tests/run pods

# Merges the times of the runs so far into tests/durations.txt. That moves tests between parts, so finish all parts first.
durations: REPORTS ?= target/reports/*.xml
durations:
	tests/parts record $(REPORTS)

# Format, lints, and files that are generated from the code.
check: lint-scripts
	cargo fmt --check
	cargo clippy --all-targets -- -D warnings
	cargo test --test main generated

# shellcheck and ruff.
lint-scripts:
	tests/setup lint
	tests/lint-scripts

# All tiers, with every variant instead of a sample. It takes hours, and also accepts FILTER and PART.
soak:
	PROPTEST_RNG_SEED=$$(date +%s) ETCDOPS_SOAK=1 NEXTEST_PROFILE=soak tests/run test ci slow sweep soak

# Seeded sequences of writes, faults and commands in the simulation.
sequences: SEEDS ?= 1-2000
sequences:
	SEEDS="$(SEEDS)" FILTER=^sim::sequences::no_command NEXTEST_PROFILE=soak NEXTEST_SUCCESS_OUTPUT=immediate tests/run test

# The same sequences on real hosts, and `recover --full` after a fault on each member.
gameday: SEEDS ?= 1-20
gameday:
	SEEDS="$(SEEDS)" FILTER=^lab::gameday:: NEXTEST_PROFILE=soak NEXTEST_RETRIES=0 NEXTEST_SUCCESS_OUTPUT=immediate tests/run slow

# The binary of `make dist` beside etcdctl and ssh, on the lab. A failed benchmark does not stop the others.
bench: BENCHMARKS ?= hosts run link far recovery large defrag migrate follow growth fleet pods
bench: dist
	tests/setup pods
	@env -u ETCDOPS tests/bench/machine
	@failed=; \
	for name in $(BENCHMARKS); do \
		printf '\n== tests/bench/%s\n' "$$name"; \
		env -u ETCDOPS PYTHONUNBUFFERED=1 "tests/bench/$$name" || failed="$$failed $$name"; \
	done; \
	[ -z "$$failed" ] || { echo "error: these benchmarks failed:$$failed" >&2; exit 1; }

# A release in target/dist: the binary, a Debian package, an SBOM and checksums. ARCH=x86_64 or ARCH=arm64 cross-compiles.
dist:
	tests/setup dist
	packaging/dist

# Type-checks macOS, builds the release for both architectures, runs it on the lab, and tests `cargo install`. CI does not run this.
test-dist:
	tests/setup dist
	packaging/cross aarch64-apple-darwin cargo-zigbuild check --locked --target aarch64-apple-darwin
	ARCH='x86_64 arm64' packaging/dist
	tests/run dist

# Four real hosts to play with: tests/lab/lab --help
lab:
	tests/setup test
	if [ "$$(id -u)" = 0 ]; then tests/lab/lab up --spare 1 --tls; else sudo tests/lab/lab up --spare 1 --tls; fi
	@echo "Now try:  tests/lab/lab bastion $(CURDIR)/$(ETCDOPS) health        tests/lab/lab --help"
