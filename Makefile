# `make help` lists the usual targets, and `make help-all` all. They work with the Swift toolchain and the usual tools of a POSIX shell.

.PHONY: help help-all build release optimized install package test-package test-fresh test-workflow test-kubernetes test-sqlite test test-history test-upgrade release-compare test-sanitized test-long life api lint format mutants classics simulate soak soak-cluster torture faults fuzz fuzz-cluster fuzz-coverage fuzz-guided bench apps redis-tests redis-compare docs demo demo-stop clean

.DEFAULT_GOAL := help

# The clients that the README and the demo suggest, and that the quick tests use.
CLIENTS = python3 nc=netcat-openbsd redis-cli=redis-tools

##@ Start here

demo: ## Start and try three nodes; SECURE=1 adds a cluster key
	@Scripts/prerequisites.sh $(CLIENTS)
	Scripts/build.sh --product raftnode
	@SECURE=$(SECURE) Scripts/demo.sh start

demo-stop: ## Stop the nodes that `make demo` started
	@Scripts/demo.sh stop

test: ## Run the quick tests; ONLY=TEXT builds and runs only the tests with that name
	@Scripts/prerequisites.sh $(CLIENTS)
	@Scripts/test.py $(if $(ONLY),--only $(ONLY))

build: ## Build everything, for debugging
	@Scripts/prerequisites.sh
	swift build --build-system native

format: ## Format all sources
	swift format --in-place --recursive --parallel Package.swift Sources Testing Tests Examples Benchmarks

help: ## Show this list
	@sed '/^##@ Check a change/,$$d' Makefile | $(DESCRIBE) | expand -t 18

help-all: ## Also list the other tests, fuzzers and benchmarks
	@$(DESCRIBE) Makefile | expand -t 26

DESCRIBE = sed -n -e 's/^\#\#@ \(.*\)/\1:/p' -e 's/^\([a-z-]*\):.*\#\# \(.*\)/  make \1	\2/p'

##@ Install

release: ## Build the optimized executable, .build/release/raftnode
	@Scripts/prerequisites.sh
	Scripts/build.sh --configuration release --product raftnode
	@Scripts/share.sh .build/release/raftnode .build/release/share

install: release ## Install it in PREFIX (/usr/local), below DESTDIR if given
	install -d "$(DESTDIR)$(or $(PREFIX),/usr/local)/bin"
	install -m 755 .build/release/raftnode "$(DESTDIR)$(or $(PREFIX),/usr/local)/bin/raftnode"
	Scripts/share.sh .build/release/raftnode "$(DESTDIR)$(or $(PREFIX),/usr/local)/share"

.PHONY: bundle dist test-dist
bundle: $(if $(BUILT),,release)
	@Scripts/prerequisites.sh dpkg-shlibdeps=dpkg-dev libjemalloc-dev
	@rm -rf .build/bundle
	Scripts/bundle.sh .build/release .build/bundle

package: bundle ## Build a .deb in .build/debian; MAINTAINER="Name <address>"
	Scripts/package.sh .build/bundle .build/debian

dist: bundle ## Build a release's files in .build/dist (needs root)
	@Scripts/prerequisites.sh mmdebstrap buildah jq
	Scripts/dist.sh .build/bundle

docs: ## Build all documentation as one site, in .build/docs
	@Scripts/prerequisites.sh python3 markdown_py=python3-markdown
	Scripts/build.sh
	@Scripts/python.sh Scripts/docs.py

clean: ## Stop the demo, and remove everything that was built
	@Scripts/demo.sh stop
	rm -rf .build Benchmarks/.build

##@ Check a change

lint: ## Check the formatting of Swift, and the style and types of Python
	@Scripts/prerequisites.sh python3 python3-venv
	Scripts/lint-python.sh
	cd Benchmarks/compare && python3 -m unittest
	Scripts/python.sh -m unittest Benchmarks.costs.test_costs Benchmarks.sizes.test_sizes
	swift format lint --strict --recursive --parallel Package.swift Sources Testing Tests Examples Benchmarks

optimized: ## Build .build/optimized/release/raftnode, for scenarios; it is quickly rebuilt after edits in MODULE (RaftReplica)
	@Scripts/prerequisites.sh
	RAFTNODE_EDITED=$(or $(MODULE),RaftReplica) Scripts/build.sh --scratch-path .build/optimized --configuration release --product raftnode

test-long: ## Run the other tests: real clusters, soaks, simulations, release builds; ROUNDS=N repeats them
	@Scripts/prerequisites.sh $(CLIENTS) python3-venv
	@Scripts/install-python.sh python
	@Scripts/install-conda.sh helm
	@Scripts/test.py --long --rounds $(or $(ROUNDS),1)

test-sanitized: ## Run code with pointers under the address sanitizer, and nodes under the thread sanitizer; WHAT is address or thread; OPTIMIZED=1
	@Scripts/prerequisites.sh python3
	@OPTIMIZED=$(OPTIMIZED) Tests/Tools/test-sanitized.sh $(or $(WHAT),address thread)

test-history: release ## Restore a hundred moments of a cluster, undo an accident, and damage the stored log
	@Scripts/prerequisites.sh python3
	@Scripts/python.sh Tests/Scenarios/test-history.py .build/release/raftnode

test-upgrade: ## Upgrade clusters under load from the previous release, which it builds once, and take them back; OLD=PATH names its executable
	@Scripts/prerequisites.sh python3
	Scripts/build.sh --product raftnode
	@Scripts/python.sh Tests/Scenarios/test-upgrade.py .build/debug/raftnode $(if $(OLD),--old "$(OLD)")

release-compare: release ## Compare generated conversations with the previous release, which it builds once; SEED, ROUNDS (1), ONLY
	@Scripts/prerequisites.sh python3
	@Scripts/python.sh Tests/Scenarios/compare-releases.py .build/release/raftnode --seed $(or $(SEED),1) --rounds $(or $(ROUNDS),1) --only "$(ONLY)"

api: ## Check that what the manual of the previous release shows still works; builds that release once
	@Scripts/prerequisites.sh python3
	$(if $(BUILT),,Scripts/build.sh)
	@Scripts/python.sh -m unittest api.test_check
	@Scripts/python.sh -m api

test-fresh: ## Follow the README's "Try it" in a minimal Debian that has only Swift, git and make (needs root)
	@Scripts/prerequisites.sh mmdebstrap systemd-nspawn=systemd-container
	@Tests/Tools/test-fresh.sh

test-package: package ## Install the package on three minimal Debian machines, and upgrade a cluster there (needs root)
	@Scripts/prerequisites.sh python3 mmdebstrap systemd-nspawn=systemd-container
	@Tests/Tools/try-package.py .build/debian/raftnode_*.deb

test-dist: dist ## Run clusters from the tarball and the image where Swift isn't installed, and lint the workflows (needs root)
	@Scripts/prerequisites.sh python3 python3-venv skopeo umoci
	@Scripts/install-python.sh python
	@Scripts/install-conda.sh actionlint
	Scripts/python.sh -m pytest Tests/Scenarios/dist

test-workflow: $(if $(BUILT),,release) ## Run the release workflow's packaging steps in a minimal Debian with the packages of Swift's image (needs root and micromamba)
	@Scripts/prerequisites.sh mmdebstrap
	@Tests/Tools/test-workflow.sh

test-kubernetes: $(if $(RAFTNODE),,release) ## Operate the chart on Kubernetes's control plane (needs root and micromamba); ONLY=TEXT selects tests; RAFTNODE and OLD name the executables of this and the previous release
	@Scripts/prerequisites.sh python3 python3-venv ip=iproute2 openssl
	@Scripts/install-python.sh python
	@Scripts/python.sh -m kube --old $(if $(OLD),"$(OLD)",previous) "$(or $(RAFTNODE),.build/release/raftnode)" python3 -m pytest Tests/Kubernetes -k "$(ONLY)"

test-sqlite: ## Try the replicated SQLite with 1 GiB: kills, a join, a full disk and a restore (needs root); ARGUMENTS: --mebibytes N, --kills N
	@Scripts/prerequisites.sh python3 libsqlite3-dev
	Scripts/build.sh --product raftnode
	Scripts/build.sh --package-path Examples/ReplicatedSQLite --build-tests
	swift test --build-system native --package-path Examples/ReplicatedSQLite --skip-build --disable-xctest
	@Scripts/python.sh Tests/Scenarios/test-sqlite.py Examples/ReplicatedSQLite/.build/debug/ReplicatedSQLite $(ARGUMENTS)

redis-tests: release ## Run the Redis 7.0 tests for its data types against three nodes, with each store, also as an owner; UNITS="type/hash" and ROLE=owner select some
	@Scripts/prerequisites.sh python3 tclsh=tcl redis-server redis-cli=redis-tools
	@python3 Tests/Tools/redis-tests.py .build/release/raftnode $(UNITS)

redis-compare: release ## Compare with Redis 7.4, also through a Cluster client, and with the newest Redis and Valkey (needs micromamba), on 100,000 generated commands and 2,000 scripts; SEED is the first of ten seeds
	@Scripts/prerequisites.sh python3 python3-venv
	@Scripts/install-python.sh python
	@Scripts/python.sh Tests/Scenarios/compare-redis.py .build/release/raftnode --seed $(or $(SEED),1)
	@Scripts/python.sh Tests/Scenarios/compare-redis.py .build/release/raftnode --seed $(or $(SEED),1) --cluster
	@for name in redis-server valkey-server; do \
	  Scripts/install-redis.sh $$name || exit 1; \
	  Scripts/python.sh Tests/Scenarios/compare-redis.py .build/release/raftnode --seed $(or $(SEED),1) --newer .build/$$name/bin/$$name || exit 1; \
	done

apps: release ## Run Redis libraries and whole programs (needs micromamba) against three nodes, and kill a node halfway; ONLY=NAME runs one
	@Scripts/prerequisites.sh python3 python3-venv sidekiq=ruby-sidekiq php=php-cli php-predis php-redis
	@python3 Tests/Tools/apps.py .build/release/raftnode $(ONLY)
	@$(if $(ONLY),true,Scripts/install-python.sh python && Scripts/python.sh Tests/Tools/redis-py-json.py .build/release/raftnode)

life: bundle ## Check that a node's writes, files and memory follow its clients' work, with 1 GiB (needs root); ARGUMENTS: --short, --only SCENE
	@Scripts/prerequisites.sh python3 python3-venv ip=iproute2
	@Scripts/python.sh Tests/Scenarios/life.py .build/bundle/bin/raftnode $(ARGUMENTS)

##@ Search for bugs

simulate: ## Simulate clusters under faults: fixed seeds, then new ones for DURATION seconds (60)
	@Scripts/prerequisites.sh
	@Tests/Tools/simulate.sh $(or $(DURATION),60)

soak: ## Simulate clusters with new seeds until interrupted, or until a rule is broken
	@Scripts/prerequisites.sh
	@Tests/Tools/simulate.sh forever

soak-cluster: ## Add, remove, replace and restart nodes while clients write, for DURATION seconds (1800), with STORE memory, log or database
	@Scripts/prerequisites.sh
	Scripts/build.sh --build-tests
	RAFTNODE_TEST_LONG=1 SOAK_SECONDS=$(or $(DURATION),1800) RAFTNODE_TEST_STORE=$(or $(STORE),memory) swift test --build-system native --skip-build --disable-xctest --filter 'SoakTests'

torture: ## Cut the power of disk-backed nodes while clients write, ROUNDS times (200)
	@Scripts/prerequisites.sh
	Scripts/build.sh --build-tests
	RAFTNODE_TEST_LONG=1 TORTURE_ROUNDS=$(or $(ROUNDS),200) swift test --build-system native --skip-build --disable-xctest --filter 'TortureTests'

faults: release ## Make a node's disk fail in many ways, and write the results to .build/faults.md (takes five minutes)
	@Scripts/python.sh Tests/Tools/faults/faults.py --document .build/faults.md $(ARGUMENTS)

fuzz: ## Run each parser on COUNT (10,000,000) mutated inputs, with the address sanitizer; PARSERS="json resp http peer call tls rdb path", SEED
	@Scripts/prerequisites.sh
	@Tests/Tools/fuzz/fuzz.sh $(or $(COUNT),10000000) $(or $(SEED),1) $(PARSERS)

fuzz-cluster: ## Attack three nodes with hostile commands for SECONDS (600), alongside a well-behaved client; SEED; LIMITS tight, default or memory
	@Scripts/prerequisites.sh
	@Tests/Tools/fuzz/cluster.sh $(or $(SECONDS),600) $(or $(SEED),1)

fuzz-guided: ## Let libFuzzer search commands and scripts for traps and malformed replies, for DURATION seconds (600)
	@Scripts/prerequisites.sh
	Tests/Tools/fuzz/instrument.sh
	@Tests/Tools/fuzz/guided.sh $(or $(DURATION),600)

##@ Check the checks

fuzz-coverage: ## Check that generated input reaches 95 % of the commands, the types and the script library; COUNT (30,000), SEED
	@Scripts/prerequisites.sh python3
	Tests/Tools/fuzz/instrument.sh
	@Tests/Tools/fuzz/coverage.py $(if $(COUNT),--count $(COUNT)) $(if $(SEED),--seed $(SEED))

mutants: ## Check that planted bugs are caught, one at a time; WHAT is core (the default), simulated, explored, nodes, overload, sites, machine, service or sanitized; BUGS selects some
	@Scripts/python.sh -m mutants $(or $(WHAT),core) $(BUGS)

classics: ## Check that the explorer of small worlds finds five classic bugs, and show the shortest paths to them
	@python3 Tests/Tools/explore/classics.py

##@ Measure

bench: ## Compare with etcd and Redis (QUICK=1, RECORD=1), or measure WHAT: libraries, costs, sizes, scripts, workloads, distance, sites, failover, split, core, store, snapshots, codable, tables, service, sketches, backup, verify, import, follow, large, eviction, namespaces, documents, http or collections; ARGUMENTS
	@Benchmarks/bench.sh $(or $(WHAT),peers) $(if $(QUICK),--quick) $(if $(RECORD),--record) $(ARGUMENTS)
