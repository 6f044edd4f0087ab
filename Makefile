.DEFAULT_GOAL := help
.DELETE_ON_ERROR:
MAKEFLAGS += --no-print-directory

# The interpreter for .venv is found automatically. Override: `make PYTHON=/path/to/python setup`.
PYTHON ?=

VERSIONS := $(shell sed -n 's/.*Python :: \(3\.[0-9]*\).*/\1/p' pyproject.toml)
VERSION_oldest := $(firstword $(VERSIONS))
VERSION_newest := $(lastword $(VERSIONS))
VERSION_image := $(shell sed -n 's/^ARG BASE=python:\([0-9.]*\).*/\1/p' compose/Dockerfile)
IS_TOO_OLD := sys.version_info < (3, $(VERSION_oldest:3.%=%))

# `make PY=3.14 test` runs a target on that version, or on the `oldest`, the `newest` or that of the `image`.
# Unless .venv has that version, it comes from conda-forge and gets an environment in build/.
PY :=
VERSION := $(or $(VERSION_$(PY)),$(PY))
VENV := .venv
CANDIDATES := $(if $(PYTHON),"$(PYTHON:~/%=$(HOME)/%)",/usr/bin/python3 python$(VERSION_image) $(VERSIONS:%=python%) python3)
ifneq ($(VERSION),)
ifeq ($(wildcard .venv/lib/python$(VERSION)),)
VENV := build/venv-$(VERSION)
CANDIDATES := "$$(.venv/bin/python -m tests.support.pythons $(VERSION))"
endif
endif

INSTALLED := $(VENV)/.installed
RUNTIME := $(VENV)/.installed-runtime
MANUAL_VENV := build/venv-manual
PIP := $(VENV)/bin/python -m pip --quiet --disable-pip-version-check --no-input
LINUX_IMAGE := $(VENV)/bin/python -m linux_image.io.cache >/dev/null
COMPILE := $(VENV)/bin/python -W ignore -m compileall -qq -j 0
# The last worker runs simulations, while the live tests of the others wait.
PYTEST := PYTHONDONTWRITEBYTECODE= $(VENV)/bin/python -m pytest -q --dist loadfile --no-loadscope-reorder --max-worker-restart=0

.PHONY: help help-all bytecode setup setup-extended demo demo-linux test test-sample test-extended test-all test-pythons test-fast check check-types docs manual sim chaos chaos-simulated chaos-storage explore fuzz bench \
	traces trace-accuracy bench-setup linux-faults linux-migrations kvm-test console-commands help-examples install-test links model sequences requests mutants rehearsal-runs rehearse-mutants soak clean compose-up compose-demo compose-test compose-down

##@ Get started

USER_TARGETS := demo|demo-linux|manual|setup|test|bench|compose-up|compose-demo|compose-down|clean|help-all

help: ## list the main targets
	@echo "hvlab: a failover cluster with live migration. Targets:"
	@awk -F ':.*## ' '/^($(USER_TARGETS)):.*## / {printf "  %-18s%s\n", $$1, $$2}' Makefile

help-all: ## list all targets, with those for developing hvlab
	@awk -F ':.*## ' '/^##@ / {printf "\n%s\n", substr($$0, 5)} \
		/^[a-z-]+:.*## / {printf "  %-18s%s\n", $$1, $$2}' Makefile

demo: $(RUNTIME) ## migrate running VMs, kill nodes and cut networks in a temporary lab, checking each step
	@$(VENV)/bin/hvlab demo

demo-linux: $(RUNTIME) ## live-migrate a Linux VM under an open ssh session; needs QEMU
	@$(VENV)/bin/hvlab demo --linux

manual: $(INSTALLED) $(MANUAL_VENV)/.installed ## build the manual as a site with search: build/manual/site/index.html
	@$(VENV)/bin/python -m tests.rigs.manual.site $(MANUAL_VENV)/bin/zensical build/manual

##@ Set up

setup: $(INSTALLED) bytecode ## create .venv, get PowerShell, compile its modules and build the Linux guest image; as root, install system-packages.txt
	$(call install_system_packages,system-packages.txt)
	@$(LINUX_IMAGE) || echo "setup: the tests of Linux guests will be skipped"
	@$(VENV)/bin/python -m windows.pwsh.io.build || echo "setup: the PowerShell tests will be skipped"

setup-extended: setup ## also get the newest Python and the oldest PowerShell; as root, install system-packages-extended.txt
	$(call install_system_packages,system-packages-extended.txt)
	@$(VENV)/bin/python -m tests.support.other_versions || echo "setup: the tests with other versions will be skipped"
	@$(VENV)/bin/python -m tests.lint.linters --install || echo "setup: the tests of the linters will be skipped"

# Where PYTHONDONTWRITEBYTECODE is set, every process of every lab would compile its modules again.
bytecode: $(INSTALLED)
	@$(COMPILE) $(dir $(wildcard */__init__.py)) || true  # `make check` reports syntax errors

clean: ## remove .venv, caches and build products
	@echo "clean: removing .venv, caches and build products"
	@rm -rf .venv .mypy_cache .ruff_cache .pytest_cache .hypothesis build dist *.egg-info
	@find . -name __pycache__ -type d -prune -exec rm -rf {} +

##@ Develop

test: $(INSTALLED) bytecode ## run the pure and simulated tests and some live ones; needs no system package
	@$(PYTEST) -n 3 --tier=basic tests

test-sample: $(INSTALLED) bytecode ## as `make test`, with only a tenth of the pure and simulated tests; for a second Python
	@$(PYTEST) -n 3 --tier=basic --sample=10 tests

test-extended: setup-extended ## run the other live tests, the slow tests and the seeds; as root, install system packages first
	@$(PYTEST) -n 4 --tier=extended tests

test-all: setup-extended ## run every test, with the variants that CI leaves out; run it before a release
	@$(PYTEST) -n 4 tests

test-pythons: ## run `make test` on every supported version of Python; run it before a release
	@failed=; for version in $(VERSIONS); do \
		echo "test-pythons: Python $$version"; \
		$(MAKE) PY=$$version test || failed="$$failed $$version"; \
	done; \
	[ -z "$$failed" ] || { echo "test-pythons: failed on$$failed" >&2; exit 1; }

test-fast: $(INSTALLED) bytecode ## run the pure and simulated tests: no processes, sockets or long seed runs
	@$(VENV)/bin/python -m pytest -q -n 2 --dist loadfile --tier=basic -m "not live" \
		--ignore=tests/live --ignore-glob="tests/*/io/*" tests

check: $(INSTALLED) ## check lint, formatting, types and the repository rules
	$(VENV)/bin/python -m pip --disable-pip-version-check check
	$(VENV)/bin/ruff check .
	$(VENV)/bin/ruff format --check .
	$(VENV)/bin/python -m tests.lint.linters
	@$(MAKE) PY=oldest check-types
	$(VENV)/bin/python -m pytest -q --durations=0 --durations-min=1 tests/test_rules.py

# mypy checks for the oldest Python, and newer ones get a numpy whose stubs do not support that.
check-types: $(INSTALLED)
	$(VENV)/bin/mypy --num-workers 2
	$(VENV)/bin/mypy docs/examples/failures

docs: $(INSTALLED) ## regenerate the types of settings and options, the index of commands, the state diagrams and the look-up tables
	$(VENV)/bin/python -m tests.support.setting_types
	$(VENV)/bin/python -m tests.support.option_types
	$(VENV)/bin/python -m tests.support.command_index
	$(VENV)/bin/python -m tests.rigs.manual.settings_reference docs/reference/vm-settings.md
	$(VENV)/bin/python -m tests.rigs.manual.fabric_reference docs/concepts/networks.md
	$(VENV)/bin/python -m tests.rigs.manual.diagrams docs/internals/state-machines.md
	$(VENV)/bin/python -m tests.support.api_tables
	$(VENV)/bin/python -m tests.support.catalogue

##@ Long test runs

# The rigs of tests/rigs take their options from ARGS: `make sim ARGS="--seed 133"`.
ARGS :=
SIM := $(VENV)/bin/python -m tests.rigs.sim

sim: $(INSTALLED) ## simulate the partition and step tables, 10,000 seeds, 5,000 storage, 2,000 lasting and 5,000 quorum seeds
ifdef ARGS
	@$(SIM) $(ARGS)
else
	@$(SIM) --exhaustive --seeds 10000
	@$(SIM) --storage --seeds 5000
	@$(SIM) --lasting --seeds 2000
	@$(SIM) --quorum --seeds 5000
endif

# `make SEED=7 chaos` repeats the faults of that seed.
SEED ?=

chaos: $(INSTALLED) ## inject random faults into real processes for 30 minutes
	@mkdir -p build
	@$(VENV)/bin/hvlab chaos --fabric loopback --minutes 30 --save build $(SEED:%=--seed %)

chaos-simulated: $(INSTALLED) ## inject random faults for 100,000 simulated minutes
	@mkdir -p build
	@$(VENV)/bin/python -m tests.rigs.simulated_chaos --minutes 100000 --save build $(SEED:%=--seed %) $(ARGS)

chaos-storage: $(INSTALLED) ## inject 200 faults into a lab with a SAN; check disks against guest writes
	@$(VENV)/bin/python -m tests.rigs.storage_chaos $(SEED:%=--seed %) $(ARGS)

console-commands: $(INSTALLED) bytecode ## run the PowerShell and hvlab commands that the console shows for each action
	@$(VENV)/bin/python -m pytest -v tests/console/live/test_shown_commands.py

install-test: $(INSTALLED) ## install hvlab with pip, pipx and uv, and rehearse with each; needs a package index
	@HVLAB_ALL_INSTALLERS=1 $(VENV)/bin/python -m pytest -v tests/live/installation/test_ways_in.py

help-examples: $(INSTALLED) bytecode ## run the examples of every command's help through bash
	@$(VENV)/bin/python -m pytest -v -n 2 tests/live/manual/test_help_examples.py

links: $(INSTALLED) bytecode ## measure links against arithmetic, and drain over saturated ones; CASE is a pattern; netns needs root
	@$(VENV)/bin/python -m tests.live.links "$(CASE)"

model: $(INSTALLED) bytecode ## take STEPS (5,000) random steps through the life of VMs and disks, in three labs at a time
	@HVLAB_MODEL_STEPS=$(or $(STEPS),5000) HVLAB_MODEL_SEED=$(SEED) $(VENV)/bin/python -m pytest -v -rA -n 3 \
		--dist load --maxschedchunk 1 tests/live/model/test_random_steps.py

sequences: $(INSTALLED) bytecode ## take STEPS (3,000) random commands without pauses, and read once after each
	@HVLAB_MODEL_STEPS=$(or $(STEPS),3000) HVLAB_MODEL_SEED=$(SEED) $(VENV)/bin/python -m pytest -v -n 3 \
		--dist load --maxschedchunk 1 tests/live/model/test_sequences.py

requests: $(INSTALLED) bytecode ## send STEPS (3,000) random requests of all write operations, and compare the cluster with the checker's model
	@HVLAB_MODEL_STEPS=$(or $(STEPS),3000) HVLAB_MODEL_SEED=$(SEED) $(VENV)/bin/python -m pytest -v -n 3 \
		--dist load --maxschedchunk 1 tests/live/model/test_random_requests.py

mutants: $(INSTALLED) bytecode ## plant a bug for each invariant in real processes, and see that a checked test catches it
	@$(VENV)/bin/python -m pytest -v -n 3 --dist load --maxschedchunk 1 tests/live/faults/test_process_mutants.py

rehearsal-runs: setup ## record the runs again that the judge's tests read
	@HVLAB_RECORD_RUNS=1 $(VENV)/bin/python -m pytest -v -n 2 tests/windows/rehearsal/live/test_pairs.py

rehearse-mutants: $(INSTALLED) bytecode ## rehearse six careful scripts and their mutants, and count the misses; RESUME=1 goes on after a stop
	@$(VENV)/bin/python -m tests.windows.rehearsal.mutation $(if $(RESUME),--resume)

MINUTES ?= 60

soak: $(INSTALLED) ## migrate for MINUTES (60) in a lab with a SAN; check that no process or file keeps growing
	@mkdir -p build
	@$(VENV)/bin/python -m tests.soak --minutes $(MINUTES) --samples build/soak.csv

explore: $(INSTALLED) ## explore all executions of five short scenarios, up to 15 minutes each
	@$(VENV)/bin/python -m tests.rigs.sim.exploration.command --minutes 15 $(ARGS)

fuzz: $(INSTALLED) ## fuzz the page receiver, the VHD reader and Windows paths, for five minutes each
	@$(PIP) install --no-deps --require-hashes -r requirements-fuzz.lock
	@$(VENV)/bin/python -m tests.fuzz -max_total_time=300 -max_len=4096
	@$(VENV)/bin/python -m tests.fuzz vhds -max_total_time=300 -max_len=64
	@$(VENV)/bin/python -m tests.fuzz.paths 300

##@ Linux guests

linux-faults: $(INSTALLED) ## kill and freeze every party of a Linux guest's migration: 30 cases
	@$(VENV)/bin/hvlab image build
	@HVLAB_ALL_FAULTS=1 $(VENV)/bin/pytest tests/live/linux/test_linux_driver.py -k "fault or checker"

linux-migrations: $(INSTALLED) ## 50 verified migrations of a loaded Linux guest for each dirty tracker, with 1 and 2 processors
	@$(VENV)/bin/hvlab image build
	@HVLAB_MIGRATIONS=$(or $(MIGRATIONS),50) $(VENV)/bin/pytest -sv --time-limit=0 tests/live/linux/test_linux_migrations.py -k "$(CASE)"

kvm-test: $(INSTALLED) bytecode ## test Linux guests under KVM: on /dev/kvm, or else in an emulated VM; CASE selects tests
	@$(VENV)/bin/hvlab image build
	@$(VENV)/bin/python -m tests.kvm -k "$(CASE)"

traces: $(INSTALLED) ## record the built-in traces of the Linux guest again
	@$(VENV)/bin/hvlab image build
	@$(VENV)/bin/python -m tests.support.builtin_traces record

trace-accuracy: $(INSTALLED) ## compare the bytes that migrations of a Redis guest and of its trace send
	@$(VENV)/bin/hvlab image build
	@$(VENV)/bin/python -m tests.support.builtin_traces compare

##@ Benchmarks

bench: $(INSTALLED) ## run all benchmarks, or those that ARGS names; write build/bench.html
	@mkdir -p build
	@$(VENV)/bin/python -m tests.rigs.bench --html build/bench.html --json-file build/bench.json $(ARGS)

# Before version 8, QEMU loses pages under TCG, so prefer Debian's backports if apt has them.
bench-setup: $(INSTALLED) ## install QEMU and the tools that build its guests, for comparison benchmarks
	@export PATH="$$PATH:/usr/sbin:/sbin"; names="qemu-system-x86 gcc cpio iproute2"; \
	suite=$$(apt-cache policy 2>/dev/null | grep -o 'n=[a-z]*-backports' | head -n 1 | cut -c 3-); \
	if [ "$$(id -u)" != 0 ] || ! [ -e /etc/debian_version ]; then \
		echo "bench-setup: please install these system packages: $$names"; exit 1; \
	fi; \
	DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends \
		$${suite:+-t $$suite} $$names; \
	echo "bench-setup: $$(qemu-system-x86_64 --version | head -n 1)"; \
	[ -n "$$suite" ] || echo "bench-setup: for QEMU 10 on Debian 12, add the backports suite to apt's sources"
	@$(LINUX_IMAGE)

##@ Containers

# Optional services and lab variants: `make PROFILES="etcd monitoring" compose-up`; see compose/README.md.
PROFILES ?=

compose-up: $(INSTALLED) ## start the container lab of compose/ and form its cluster
	@PATH="$$PATH:/usr/sbin:/sbin" $(VENV)/bin/python -m lab.containers build
	@$(VENV)/bin/python -m lab.containers up $(PROFILES)

compose-demo: $(INSTALLED) ## in the container lab: migrate a VM, cut a network, kill a node
	@$(VENV)/bin/python -m lab.containers demo

compose-test: $(INSTALLED) ## rehearse in a container, run docker compose up, test the lab, remove it; installs Docker as root on Debian
	@PATH="$$PATH:/usr/sbin:/sbin" $(VENV)/bin/python -m lab.containers test --as-shipped --examples test $(PROFILES)

compose-down: $(INSTALLED) ## remove the container lab; it asks before it deletes the volumes, unless YES=1 or KEEP=1
	@$(VENV)/bin/python -m lab.containers down $(if $(filter 1,$(YES)),--yes) $(if $(KEEP),--keep)

$(INSTALLED): requirements.lock pyproject.toml
	$(call install,requirements.lock)
	@touch $(RUNTIME) $@

$(RUNTIME): requirements-runtime.lock pyproject.toml
	$(call install,requirements-runtime.lock)
	@touch $@

$(MANUAL_VENV)/.installed: requirements-manual.lock | $(INSTALLED)
	@echo "setup: installing the packages of $< into $(MANUAL_VENV) (once)"
	@$(VENV)/bin/python -m venv --clear --without-pip $(MANUAL_VENV)
	@$(PIP) --python $(MANUAL_VENV)/bin/python install --no-compile --no-deps --require-hashes -r $<
	@touch $@

# Install the missing Debian packages of the list $(1) as root, and otherwise name them.
define install_system_packages
	@names=$$(sed 's/#.*//' $(1) | xargs); missing=; \
	if [ -z "$$names" ]; then echo "setup: no system packages are needed"; exit 0; fi; \
	for name in $$names; do \
		dpkg-query -W -f '$${Status}' $$(echo "$$name" | tr '|' ' ') 2>/dev/null \
			| grep -q 'ok installed' || missing="$$missing $${name%%|*}"; \
	done; \
	if [ -z "$$missing" ]; then echo "setup: system packages are already installed: $$names"; \
	elif [ "$$(id -u)" = 0 ] && [ -e /etc/debian_version ]; then \
		echo "setup: installing system packages:$$missing"; \
		export PATH="$$PATH:/usr/sbin:/sbin"; apt-get -qq update && DEBIAN_FRONTEND=noninteractive \
			apt-get -qq install -y --no-install-recommends $$missing; \
	else echo "setup: some tests need these system packages; please install them:$$missing"; fi
endef

# Create the environment if needed, and install the lock file $(1) and hvlab into it.
# The lock is complete. Without --no-deps, pip 23 takes a newer release for a dependency with extras, and then refuses it.
# pip would compile every file on one core. Most of them are Ansible's, and are never imported.
# Run each candidate interpreter, because version managers leave stubs on PATH that do not work.
# Prefer the system Python: distributions build it with profile-guided optimisation.
define install
	@[ $(VENV) = .venv ] || $(MAKE) --silent PY= .venv/.installed-runtime
	@if ! $(VENV)/bin/python -c 'import pip, sys; sys.exit($(IS_TOO_OLD))' 2>/dev/null; then \
		old=; bare=; \
		for python in $(CANDIDATES); do \
			"$$python" -c 'import sys; sys.exit($(IS_TOO_OLD))' 2>/dev/null \
				|| { old="$$old $$python"; continue; }; \
			"$$python" -c 'import ensurepip, venv' 2>/dev/null && break; \
			bare=$$("$$python" -c 'import sys; print("python%d.%d" % sys.version_info[:2])'); python=; \
		done; \
		if ! "$$python" -c 'import sys, ensurepip; sys.exit($(IS_TOO_OLD))' 2>/dev/null; then \
			if [ -n "$$bare" ]; then \
				echo "setup: $$bare cannot create virtual environments; on Debian: apt-get install $$bare-venv" >&2; \
			else \
				echo "setup: hvlab needs Python $(VERSION_oldest) or newer, but these are missing or too old:$$old" >&2; \
			fi; exit 1; \
		fi; \
		echo "setup: creating $(VENV) with $$("$$python" -V)"; \
		"$$python" -m venv --clear $(VENV); \
	fi
	@echo "setup: installing the packages of $(1) into $(VENV) (once, up to a minute)"
	@$(PIP) install --no-compile --no-deps --require-hashes -r $(1)
	@$(COMPILE) -x '/(ansible_collections|ansible_test|mypyc?|pip|tests)/' $(VENV)/lib || true
	@$(PIP) install --no-deps --no-build-isolation --editable .
endef
