# Holdfast. `make demo` and `make test` need a Rust toolchain, the README's packages and a package registry;
# each installs what else it needs.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
SKIPPED := $(if $(filter 1,$(ALLOW_SKIPPED)),--allow-skipped)
TOOLS := "$${XDG_CACHE_HOME:-$$HOME/.cache}/holdfast/tools"
# The demo and all tests share this build. `--workspace` gives the program the features that it has in tests.
SHARED := --locked --profile ci --workspace
# The profiles in .config/nextest.toml select the tests. Nextest does not follow cargo's `include`.
NEXTEST := PATH=$(TOOLS)/nextest/bin:"$$PATH" HOLDFAST_WORKSPACE_IS_BUILT=1 \
    cargo-nextest nextest run --locked --cargo-profile ci --workspace --tests --config .cargo/local.toml \
    $(if $(SKIPPED),--success-output immediate)
# Tests of clusters often wait, so more tests run at a time than the machine has cores.
THREADS ?= $(shell echo $$(($$(nproc) * 3 / 2)))
# With two threads, cargo-deny 0.19 never ends its check of build scripts.
DENY := RAYON_NUM_THREADS=8 $(TOOLS)/deny/bin/cargo-deny --locked check
# Cargo and rustdoc would take these flags for their own.
unexport MAKEFLAGS MFLAGS
COMMA := ,
SLICE := partition,power,clock,disk,corrupt,membership,starve,mix
NODES ?= 3,6,witness
WITNESS := --witness --round-trip-ms 30
# A test that looks for a tool fails with this variable, even if the machine has the tool.
WITHOUT_TOOLS := HOLDFAST_WITHOUT_TOOLS=1
# Nor does the PATH of a quick test have more than the README asks for.
BASIC_PATH := --config 'target."cfg(all())".runner = ["env", "PATH=$(CURDIR)/target/basic-path"]'
# The topics with the longest tests, for which the gate has no time. It keeps the tests of released data and of upgrades.
LONG_TESTS := binary(load) or test(/(^|::)(convergence|engines|forks)::/) \
    or binary(clusters) and test(/^(backups|cluster|repair|devices::slow_link)::/) and not test(/::(released|upgrade)::/)
# Selects among the tests that `make test` leaves out.
NOT_QUICK := --profile quick --ignore-default-filter --test-threads $(THREADS) --filterset
export CARGO_TERM_COLOR ?= auto

.PHONY: help demo demo-web npm-package docs build install test test-slow test-long test-faults test-chaos test-firewall test-system test-platforms test-deploy \
    lint format tidy lint-scripts lint-typescript deny clippy advisories fix fuzz jepsen mutants bench bench-web compilers setup nextest fault-tools system-tools

help: ## lists the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-15s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# The program

demo: setup ## shows on three processes that no data is lost with a leader
	@[ -e target/ci/holdfast ] || echo "demo: the first build takes several minutes" >&2
	cargo build $(SHARED) --bin holdfast
	target/ci/holdfast demo $(ARGS)

demo-web: npm-package ## shows two devices and three nodes on a page in your browser; needs micromamba or rustup
	cargo build $(SHARED) --bin holdfast
	bash client/examples/web/build.sh target/packages/typescript target/demo-web
	@exec node target/demo-web/dist/server.js target/ci/holdfast

build: setup ## the optimised program, as target/release/holdfast
	cargo build --release --locked --package holdfast-cli

install: setup ## puts the optimised program on your PATH
	cargo install --locked --path cli

npm-package: setup
	@[ -e target/packages/typescript ] || echo "npm-package: the first build takes several minutes" >&2
	@bash xtask/tools.sh web
	nice -n 19 bash client/bindings/build.sh typescript target/ci target/packages/typescript

docs: setup ## the manual as a site in target/docs/site, with a check of its links; needs micromamba
	@bash xtask/tools.sh docs
	cargo build $(SHARED) --bin holdfast
	rm -rf target/doc
	cargo doc --locked --profile ci --package holdfast-client --features testing --no-deps --quiet
	PATH=$(TOOLS)/mdbook/bin:"$$PATH" python3 xtask/manual/build.py target/ci/holdfast target/doc target/docs

# Tests. ARGS go to nextest: `make test-slow ARGS=custody::`.

test: setup nextest ## the quick tests: the crates, the simulation, and each guarantee on real nodes
	@bash xtask/basic-path.sh target/basic-path
	$(WITHOUT_TOOLS) $(NEXTEST) $(BASIC_PATH) --profile quick --test-threads $(THREADS) $(ARGS)

test-slow: setup nextest ## most other tests that need neither root nor other programs
	$(WITHOUT_TOOLS) $(NEXTEST) $(NOT_QUICK) 'not default() and not ($(LONG_TESTS))' $(ARGS)
	$(if $(ARGS),,cargo test $(SHARED) --quiet --doc)

test-long: setup nextest ## the longest of those tests: backups, changes and repairs of clusters, and load; not in the gate
	$(WITHOUT_TOOLS) $(NEXTEST) $(NOT_QUICK) 'not default() and ($(LONG_TESTS))' $(ARGS)

test-faults: setup nextest fault-tools ## the tests with failing disks, networks and clocks; needs root
	$(NEXTEST) --run-ignored only --profile faults $(ARGS)

# Most nemeses run for 15 s, with seeds whose faults leave time to work.
test-chaos: setup fault-tools ## five minutes of chaos; needs root
	cargo build $(SHARED) --bin holdfast --bin jepsen
	@rm -rf target/jepsen/slice
	target/ci/jepsen campaign --workload register,once,watch,devices --nemesis $(SLICE) --seconds 15 --seed 2638 $(SKIPPED) --out target/jepsen/slice/faults
	target/ci/jepsen campaign --workload register,once,watch,devices --nemesis pause,transfer --seconds 11 --seed 2638 $(SKIPPED) --out target/jepsen/slice/leaders
	target/ci/jepsen campaign --workload register,once --nemesis hang,rot,snapshot --seconds 15 --seed 2638 $(SKIPPED) --out target/jepsen/slice/disks
	target/ci/jepsen campaign --workload kv,control,mobile --nemesis kill --seconds 15 --seed 2638 $(SKIPPED) --out target/jepsen/slice/control
	target/ci/jepsen campaign --workload lifecycle --nemesis kill --seconds 10 --seed 1 $(SKIPPED) --out target/jepsen/slice/lifecycle

test-firewall: setup fault-tools ## recoveries and pairings behind a wrong firewall rule; needs root, and no other load
	cargo build $(SHARED) --bin holdfast --bin jepsen
	@rm -rf target/jepsen/firewall
	$(if $(SKIPPED),{ unshare --net true && [ -w /dev/net/tun ]; } || { echo "SKIPPED: firewall needs root"; exit 0; };) \
	    target/ci/jepsen run --workload register,once,recovery --nemesis firewall $(WITNESS) --seconds 20 --seed 2638 --out target/jepsen/firewall

test-system: setup nextest fault-tools system-tools ## the tests with third-party servers and toolchains; needs root and micromamba; not in the gate
	$(NEXTEST) --run-ignored only --profile system --test-threads $(THREADS) $(ARGS)

test-platforms: setup nextest system-tools ## backups on Ceph and Swift, the packages for phones, and the client with the newest dependencies and beside a released one; not in CI
	@bash xtask/tools.sh platforms
	$(NEXTEST) --run-ignored only --profile platforms $(ARGS)
	bash client/bindings/native/check-phones.sh $(TOOLS)/phones holdfast-ffi

test-deploy: ## follows the manual under Kubernetes and systemd; needs root, micromamba and cgroup v1; STEPS="NAME NAME" for some; not in CI
	@tests/deploy/run.sh $(STEPS)

# Checks of the sources

lint: format tidy lint-scripts lint-typescript deny clippy ## all checks of the sources; needs micromamba

format:
	cargo fmt --all --check

tidy: ## checks layers, import cycles, features, versions and the planted mistakes
	cargo run --quiet --locked --profile ci --package holdfast-xtask -- tidy

lint-scripts:
	@bash xtask/tools.sh lint
	$(TOOLS)/lint/venv/bin/ruff check --no-cache
	$(TOOLS)/lint/venv/bin/ruff check --show-files | { grep -v '^$(CURDIR)/\(.*/\)\?tests/' || true; } | \
	    xargs --no-run-if-empty $(TOOLS)/lint/venv/bin/mypy --strict --cache-dir /dev/null tests/deploy/rig/cloud.py
	$(TOOLS)/biome/bin/biome lint --error-on-warnings
	$(TOOLS)/workflows/bin/shellcheck client/examples/web/build.sh client/bindings/check-types.sh
	$(TOOLS)/workflows/bin/shellcheck --external-sources .ci/run xtask/basic-path.sh xtask/configure.sh xtask/release/*.sh
	$(TOOLS)/workflows/bin/shellcheck --external-sources --source-path SCRIPTDIR deploy/systemd/*.sh tests/deploy/{,rig/}*.sh
	$(TOOLS)/workflows/bin/actionlint -shellcheck $(TOOLS)/workflows/bin/shellcheck

lint-typescript:
	@bash xtask/tools.sh web
	bash client/bindings/check-types.sh target/types

deny: ## checks licences, sources, versions and build scripts of the dependencies
	@bash xtask/tools.sh deny
	$(DENY) bans licenses sources

# With `--examples`, the docs use the dependencies that clippy has checked.
clippy: setup ## only the lints of Rust and its docs
	cargo clippy $(SHARED) --all-features --quiet --all-targets -- --deny warnings
	RUSTDOCFLAGS="--deny warnings" cargo doc $(SHARED) --all-features --quiet --lib --examples --no-deps --document-private-items

advisories: ## checks the dependencies against the RustSec database; needs the internet
	@bash xtask/tools.sh deny
	$(DENY) advisories

fix: setup ## formats, and applies the suggestions of clippy
	cargo fmt --all
	cargo clippy $(SHARED) --all-features --all-targets --fix --allow-dirty

# Long runs

fuzz: setup ## an hour of fuzzing; SECONDS_EACH=N for another time for each target
	@bash xtask/fuzz.sh $(or $(SECONDS_EACH),225)

jepsen: setup fault-tools ## a campaign of chaos, up to 90 minutes; SEED=N, NODES=5 for other layouts than 3,6,witness, MINUTES=N for each nemesis, JOBS=N for layouts at a time
	cargo build --release --locked --package holdfast-cli --package holdfast-jepsen
	$(MAKE) --no-print-directory --jobs $(or $(JOBS),$$((($$(nproc) + 1) / 2))) --keep-going SEED=$(or $(SEED),$(shell date +%s)) \
	    MINUTES=$(MINUTES) $(addprefix jepsen-on-,$(subst $(COMMA), ,$(NODES)))

jepsen-on-%:
	target/release/jepsen campaign $(if $(MINUTES),--minutes $(MINUTES),--seconds $(if $(filter 3,$*),75,60)) --move-slots \
	    $(if $(filter witness,$*),--nodes 5 $(WITNESS) --nemesis partition$(COMMA)kill$(COMMA)firewall,--nodes $*) \
	    --seed $(SEED) --runs-file target/jepsen/RUNS.md --out target/jepsen/$(shell date -u +%Y%m%d-%H%M%S)-$*

mutants: setup fault-tools ## shows that chaos and repair tests catch planted mistakes; MUTANTS="NAME NAME" for some
	@bash xtask/mutants.sh $(MUTANTS)

bench: setup ## compares Holdfast with etcd and Vault, and with itself under HSM and audit export; measures the SDK and the verifier; about an hour; ARGS="--seconds 3 --ratios-only" for a short run
	@bash xtask/tools.sh bench
	cargo build --release --locked --package holdfast-cli --package holdfast-bench
	target/release/bench --etcd $(TOOLS)/etcd/usr/bin/etcd --vault $(TOOLS)/vault/bin/vault --sd-jwt $(TOOLS)/sd-jwt/verify.js $(ARGS)

bench-web: npm-package system-tools ## measures the download of each entry point of the npm package, and the time to a first record on a slow link
	cargo build $(SHARED) --bin holdfast
	rm -rf target/bench-web && cp -r client/bindings/tests/typescript target/bench-web
	cd target/bench-web && npm install --silent --prefix . ../packages/typescript/*.tgz esbuild@0.28.2 playwright-core@1.66.1
	cd target/bench-web && PATH=$(CURDIR)/target/ci:"$$PATH" node first_record.mjs

include xtask/release.mk

# Tools

compilers:
	@bash xtask/setup.sh

setup: compilers ## compiles RocksDB once per machine, and lets cargo use it in this checkout
	@bash xtask/configure.sh

nextest:
	@bash xtask/tools.sh nextest

fault-tools:
	@bash xtask/tools.sh faults

system-tools:
	@bash xtask/tools.sh system
