# Holdfast. `make demo` and `make test` need a Rust toolchain, make, gcc, g++ and a package registry;
# each installs what else it needs.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
WITH_CACHE := xtask/with-cache.sh
CARGO := $(WITH_CACHE) cargo
SKIPPED := $(if $(filter 1,$(ALLOW_SKIPPED)),--allow-skipped)
TOOLS := "$${XDG_CACHE_HOME:-$$HOME/.cache}/holdfast/tools"
# Always the whole workspace: another selection of packages has other features of the same dependencies, and
# compiles them and everything above them again.
TEST := HOLDFAST_WORKSPACE_IS_BUILT=1 $(CARGO) test --locked --profile ci --workspace --no-fail-fast
OWN_TESTS := --include-ignored --skip system:: --skip platforms::
LINTED := --locked --profile ci --workspace --all-features
# With two threads, cargo-deny 0.19 never ends its check of build scripts.
DENY := RAYON_NUM_THREADS=8 $(TOOLS)/deny/bin/cargo-deny --locked check
TOGETHER := $(MAKE) --no-print-directory --jobs 2 --keep-going
# Cargo and rustdoc would take these flags for their own.
unexport MAKEFLAGS MFLAGS
COMMA := ,
SLICE := partition,kill,pause,power,clock,disk,corrupt,membership,transfer,starve,mix
NODES ?= 3,6
export CARGO_TERM_COLOR ?= auto

.PHONY: help compilers setup build demo test integration beside-integration unit jepsen-slice test-system package-tests \
    server-tests test-platforms tools system-tools generators format lint clippy deny advisories fuzz jepsen mutants \
    release reproduce fix bindings bench

help: ## lists the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-15s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

compilers:
	@bash xtask/setup.sh

setup: compilers ## libclang and RocksDB, once per machine
	@$(WITH_CACHE) bash xtask/rocksdb.sh

build: setup ## target/release/holdfast
	@[ -e target/release/holdfast ] || echo "build: the first build takes several minutes" >&2
	$(CARGO) build --release --locked --package holdfast-cli

demo: build ## shows on three processes that no data is lost with a leader
	target/release/holdfast demo $(ARGS)

test: format ## format, lints, docs, the tests of our own code, and a slice of chaos
	$(TOGETHER) setup tools lint
	$(TEST) --test '*' --no-run
	target/ci/xtask tidy
	$(TOGETHER) integration beside-integration

integration: setup tools
	$(TEST) --test '*' -- $(OWN_TESTS)

# Clusters often wait. The first test programs wait most, so chaos runs beside them. The rest takes the idle time.
beside-integration: jepsen-slice
	nice -n 19 env $(TEST) --quiet --lib --bins --no-run
	nice $(TOGETHER) unit clippy

unit: setup tools
	$(TEST) --quiet --lib --bins -- $(OWN_TESTS)
	$(TEST) --quiet --doc

test-system: setup tools deny ## cargo-deny, and the tests with third-party servers and toolchains; needs root and micromamba
	$(TOGETHER) system-tools generators
	$(TOGETHER) package-tests server-tests

# The first kind mostly compiles, and the second mostly waits.
PACKAGE_TESTS := python_ typescript::

package-tests:
	$(TEST) --tests -- --ignored $(PACKAGE_TESTS) --skip platforms::

server-tests:
	$(TEST) --tests -- --include-ignored system:: $(PACKAGE_TESTS:%=--skip %)

test-platforms: setup system-tools ## backups on Ceph and Swift, the packages for phones, and the client with the newest dependencies and beside a released one; not in CI
	@bash xtask/tools.sh platforms
	$(TEST) --tests -- --ignored platforms::
	bash client/bindings/native/check-phones.sh $(TOOLS)/phones holdfast-ffi

system-tools:
	@bash xtask/tools.sh system

generators:
	$(CARGO) build --locked --profile ci --package holdfast-bindings --features generators

tools:
	@bash xtask/tools.sh test

format:
	cargo fmt --all --check

lint:
	@bash xtask/tools.sh lint
	$(TOOLS)/lint/venv/bin/ruff check --no-cache
	$(TOOLS)/lint/venv/bin/ruff check --show-files | { grep -v '^$(CURDIR)/\(.*/\)\?tests/' || true; } | \
	    xargs --no-run-if-empty $(TOOLS)/lint/venv/bin/mypy --strict --cache-dir /dev/null

# With `--examples`, the docs use the dependencies that clippy has checked.
clippy: setup ## only the lints of Rust and its docs
	$(CARGO) clippy $(LINTED) --quiet --all-targets -- --deny warnings
	RUSTDOCFLAGS="--deny warnings" $(CARGO) doc $(LINTED) --quiet --lib --examples --no-deps --document-private-items

deny: ## checks licences, sources, versions and build scripts of the dependencies
	@bash xtask/tools.sh deny
	$(DENY) bans licenses sources

advisories: ## checks the dependencies against the RustSec database; needs the internet
	@bash xtask/tools.sh deny
	$(DENY) advisories

fuzz: setup ## an hour of fuzzing; SECONDS_EACH=N for another time for each target
	@$(WITH_CACHE) bash xtask/fuzz.sh $(or $(SECONDS_EACH),225)

jepsen-slice: setup tools # most nemeses for 15 s, with seeds whose faults leave time to work, and one lifecycle: about 5 minutes
	$(TEST) --quiet --test '*' --no-run
	@rm -rf target/jepsen/slice
	target/ci/jepsen campaign --workload register,once,watch,devices --nemesis $(SLICE) --seconds 15 --seed 2638 $(SKIPPED) --out target/jepsen/slice/faults
	target/ci/jepsen campaign --workload register,once --nemesis hang,rot,snapshot --seconds 15 --seed 2638 $(SKIPPED) --out target/jepsen/slice/disks
	target/ci/jepsen campaign --workload kv,control --nemesis kill --seconds 15 --seed 2638 $(SKIPPED) --out target/jepsen/slice/control
	target/ci/jepsen campaign --workload lifecycle --nemesis kill --seconds 10 --seed 1 $(SKIPPED) --out target/jepsen/slice/lifecycle

jepsen: build tools ## a campaign of chaos, about an hour; SEED=N, NODES=5 for other sizes than 3,6, MINUTES=N for each nemesis, JOBS=1 for one size at a time
	$(CARGO) build --release --locked --package holdfast-jepsen
	$(MAKE) --no-print-directory --jobs $(or $(JOBS),2) --keep-going SEED=$(or $(SEED),$(shell date +%s)) \
	    MINUTES=$(MINUTES) $(addprefix jepsen-on-,$(subst $(COMMA), ,$(NODES)))

jepsen-on-%:
	target/release/jepsen campaign --minutes $(or $(MINUTES),$(if $(filter 3,$*),2,1)) --nodes $* --move-slots \
	    --seed $(SEED) --runs-file target/jepsen/RUNS.md --out target/jepsen/$(shell date -u +%Y%m%d-%H%M%S)-$*

mutants: setup tools ## shows that chaos and repair tests catch planted mistakes; MUTANTS="NAME NAME" for some
	@$(WITH_CACHE) bash xtask/mutants.sh $(MUTANTS)

release: compilers ## a reproducible binary of the last commit with its SBOM, in target/dist; runs the demo with it
	@bash xtask/release.sh target/dist

reproduce: release ## builds the release a second time, and compares
	@bash xtask/release.sh target/dist-again
	diff --recursive target/dist target/dist-again

fix: setup ## formats, and applies the suggestions of clippy
	cargo fmt --all
	$(CARGO) clippy $(LINTED) --all-targets --fix --allow-dirty

bindings: setup ## the packages for Python, Kotlin, Swift and TypeScript, in target/packages
	$(CARGO) build --release --locked --package holdfast-ffi
	for language in python kotlin swift typescript; do bash client/bindings/build.sh $$language target/release target/packages/$$language; done

bench: setup ## compares Holdfast with etcd and Vault, and with itself under HSM and audit export; measures the SDK and the verifier; about an hour; ARGS="--seconds 3 --ratios-only" for a short run
	@bash xtask/tools.sh bench
	$(CARGO) build --release --locked --package holdfast-cli --package holdfast-bench
	target/release/bench --etcd $(TOOLS)/etcd/usr/bin/etcd --vault $(TOOLS)/vault/bin/vault --sd-jwt $(TOOLS)/sd-jwt/verify.js $(ARGS)
