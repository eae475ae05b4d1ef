# `make help` lists the targets. They work with the Swift toolchain and the usual tools of a POSIX shell.

.PHONY: help build release install package test-package test test-upgrade test-sanitized test-long api lint format mutants mutants-simulated mutants-explored mutants-machine classics simulate soak soak-cluster torture faults fuzz fuzz-cluster bench bench-core bench-sketches bench-store bench-backup bench-verify bench-import bench-large apps redis-tests redis-compare docs demo demo-stop clean

.DEFAULT_GOAL := help

##@ Start here

demo: ## Build, start a cluster of three nodes, write through one and read through another; SECURE=1 protects it with a key
	@Scripts/prerequisites.sh
	Scripts/build.sh --product raftnode
	@SECURE=$(SECURE) Scripts/demo.sh start

demo-stop: ## Stop the nodes that `make demo` started
	@Scripts/demo.sh stop

test: ## Build and run all quick tests; ONLY=TEXT runs those whose names contain TEXT
	@Scripts/prerequisites.sh python3
	@Scripts/test.py $(if $(ONLY),--only $(ONLY))

build: ## Build everything, for debugging
	@Scripts/prerequisites.sh
	swift build

format: ## Format all sources
	swift format --in-place --recursive --parallel Package.swift Sources Testing Tests Examples Benchmarks

help: ## Show this list
	@sed -n -e 's/^##@ \(.*\)/\1:/p' -e 's/^\([a-z-]*\):.*## \(.*\)/  make \1	\2/p' Makefile | expand -t 26

##@ Install

release: ## Build the optimized executable, .build/release/raftnode, with manual page and completions in .build/release/share
	@Scripts/prerequisites.sh
	swift build --configuration release --product raftnode
	@Scripts/share.sh .build/release/raftnode .build/release/share

install: release ## Install the executable, manual page and completions in PREFIX (/usr/local), below DESTDIR if given
	install -d "$(DESTDIR)$(or $(PREFIX),/usr/local)/bin"
	install -m 755 .build/release/raftnode "$(DESTDIR)$(or $(PREFIX),/usr/local)/bin/raftnode"
	Scripts/share.sh .build/release/raftnode "$(DESTDIR)$(or $(PREFIX),/usr/local)/share"

package: ## Build a Debian package that needs no Swift toolchain, in .build/debian; MAINTAINER="Name <address>" sets the maintainer
	@Scripts/prerequisites.sh dpkg-shlibdeps=dpkg-dev
	@Scripts/package.sh

docs: ## Build all documentation as one site, in .build/docs
	@Scripts/prerequisites.sh python3 markdown_py=python3-markdown
	@Scripts/docs.py

clean: ## Stop the demo, and remove everything that was built
	@Scripts/demo.sh stop
	rm -rf .build Benchmarks/.build

##@ Check a change

lint: ## Check the formatting of Swift, and the style and types of Python
	@Scripts/prerequisites.sh python3 python3-venv
	Scripts/lint-python.sh
	swift format lint --strict --recursive --parallel Package.swift Sources Testing Tests Examples Benchmarks

test-long: ## Run the slow tests: soaks, real clusters with databases, simulations, release builds; ROUNDS=N repeats them
	@Scripts/prerequisites.sh python3
	@Scripts/test.py --long --rounds $(or $(ROUNDS),1)

test-sanitized: ## Run the tests of code that works with pointers, optimized and with the address sanitizer
	@Scripts/prerequisites.sh
	Scripts/test-sanitized.sh

test-upgrade: ## Upgrade clusters under load from earlier releases, which it builds once, and take them back; OLD=PATH names the executable of one
	@Scripts/prerequisites.sh python3
	Scripts/build.sh --product raftnode
	@Scripts/test-upgrade.py .build/debug/raftnode $(if $(OLD),--old "$(OLD)")

api: ## Check that programs written for the releases still work: compare the build with the lists in API/
	@Scripts/prerequisites.sh python3
	Scripts/build.sh
	cd Scripts && python3 -m unittest api.test_checker
	@Scripts/check-api.py check

test-package: package ## Install the package on three minimal Debian machines, and upgrade a cluster there (needs root)
	@Scripts/prerequisites.sh python3 mmdebstrap systemd-nspawn=systemd-container
	@Scripts/try-package.py .build/debian/raftnode_*.deb

redis-tests: release ## Run the Redis 7.0 tests for its data types against three nodes, with each store; UNITS="type/hash" selects some
	@Scripts/prerequisites.sh python3 tclsh=tcl redis-server redis-cli=redis-tools
	@python3 Scripts/redis-tests.py .build/release/raftnode $(UNITS)

redis-compare: release ## Compare with redis-server 7.0 on 100,000 generated commands and 2,000 scripts; SEED is the first of ten seeds
	@Scripts/prerequisites.sh python3 redis-server
	@Scripts/compare-redis.py .build/release/raftnode --seed $(or $(SEED),1)

apps: release ## Run Redis libraries and redis-py's tests against three nodes, and kill a node halfway; ONLY=NAME runs one
	@Scripts/prerequisites.sh python3 python3-venv sidekiq=ruby-sidekiq php=php-cli php-predis php-redis
	@python3 Scripts/apps.py .build/release/raftnode $(ONLY)

##@ Search for bugs

simulate: ## Simulate clusters under faults: fixed seeds, then new ones for DURATION seconds (60)
	@Scripts/prerequisites.sh
	@Scripts/simulate.sh $(or $(DURATION),60)

soak: ## Simulate clusters with new seeds until interrupted, or until a rule is broken
	@Scripts/prerequisites.sh
	@Scripts/simulate.sh forever

soak-cluster: ## Add, remove, replace and restart nodes while clients write, for DURATION seconds (1800), with STORE memory or database
	@Scripts/prerequisites.sh
	Scripts/build.sh --build-tests
	SOAK_SECONDS=$(or $(DURATION),1800) RAFTNODE_TEST_STORE=$(or $(STORE),memory) swift test --skip-build --disable-xctest --filter 'SoakTests'

torture: ## Cut the power of nodes with databases while clients write, ROUNDS times (200)
	@Scripts/prerequisites.sh
	Scripts/build.sh --build-tests
	TORTURE_ROUNDS=$(or $(ROUNDS),200) swift test --skip-build --disable-xctest --filter 'TortureTests'

faults: release ## Make a node's disk fail in many ways, and write the results to .build/faults.md (takes five minutes)
	@python3 Scripts/faults/faults.py --document .build/faults.md $(ARGUMENTS)

fuzz: ## Run each parser on COUNT (10,000,000) mutated inputs, with the address sanitizer; PARSERS="json resp peer tls rdb", SEED
	@Scripts/prerequisites.sh
	@Scripts/fuzz/fuzz.sh $(or $(COUNT),10000000) $(or $(SEED),1) $(PARSERS)

fuzz-cluster: ## Attack three nodes with hostile commands for SECONDS (600), alongside a well-behaved client; SEED; LIMITS tight or default
	@Scripts/prerequisites.sh
	@Scripts/fuzz/cluster.sh $(or $(SECONDS),600) $(or $(SEED),1)

##@ Check the checks

mutants: ## Check that the tests catch protocol bugs, one at a time (takes half an hour)
	@python3 Scripts/mutants/mutants.py $(BUGS)

mutants-simulated: ## Check that simulated clusters catch bugs in core, driver and store, one at a time (takes an hour)
	@python3 Scripts/mutants/simulate.py $(BUGS)

mutants-machine: ## Check that the tests catch bugs in the key-value machine, one at a time
	@python3 Scripts/mutants/machine.py $(BUGS)

mutants-explored: ## Check that the explorer of requests catches bugs in the handling of batches (takes five minutes)
	@python3 Scripts/mutants/simulate.py --requests $(BUGS)

classics: ## Check that the explorer of small worlds finds five classic bugs, and show the shortest paths to them
	@python3 Scripts/explore/classics.py

##@ Measure

bench: release ## Compare with etcd and Redis, in seven minutes; QUICK=1 takes three; RECORD=1 updates Benchmarks/results, README and Docs
	@swift build --configuration release --product raftbench-counter
	@python3 Benchmarks/compare/compare.py $(if $(QUICK),--quick) $(if $(RECORD),--record) $(ARGUMENTS)

bench-core: ## Measure the core, in a release build; ARGUMENTS for the program: --check, --only TEXT, --rounds COUNT
	@Scripts/prerequisites.sh
	@swift build --package-path Benchmarks --configuration release --product bench-core
	@SWIFT_VERSION_LINE="$$(swift --version 2>/dev/null | head -n 1)" Benchmarks/.build/release/bench-core $(ARGUMENTS)

bench-store: ## Compare one node's durable writes with RocksDB alone; ARGUMENTS for the program
	@Scripts/prerequisites.sh
	@swift build --configuration release --product raftnode
	@swift build --configuration release --product raftbench-store
	@.build/release/raftbench-store $(ARGUMENTS)

bench-sketches: ## Measure the errors of PFCOUNT and Bloom filters, in a release build (takes half a minute); ARGUMENTS: --elements COUNT
	@Scripts/prerequisites.sh
	@swift build --configuration release --product raftbench-sketches
	@.build/release/raftbench-sketches $(ARGUMENTS)

bench-backup: release ## Measure the cost of 1 GiB backups for clients and memory; ARGUMENTS for the program: --to s3, --rounds COUNT
	@Scripts/bench-backup.py $(ARGUMENTS)

bench-verify: release ## Measure the cost of checking 1 GiB for clients and memory; ARGUMENTS for the program: --megabytes COUNT, --raftnode FILE
	@Scripts/bench-verify.py $(ARGUMENTS)

bench-import: release ## Compare importing 1 GiB with redis-cli --pipe, and measure its memory; ARGUMENTS: --mebibytes SIZE, --rounds COUNT
	@Scripts/prerequisites.sh python3 redis-server redis-cli=redis-tools
	@Scripts/bench-import.py .build/release/raftnode $(ARGUMENTS)

bench-large: release ## Check the time and memory of large requests, long reads and eviction, in under three minutes for each store; ARGUMENTS: --only PART, --store NAME
	@Scripts/prerequisites.sh python3 redis-server redis-cli=redis-tools
	@Scripts/bench-large.py .build/release/raftnode $(ARGUMENTS)
