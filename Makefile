# make demo   five real lock nodes under chaos, a checked verdict, a report (no root, no Docker)
# make test   the quick tests
# See README.md for the rest.

PYTHON ?= python3
BIN := .venv/bin
INSTALL := $(BIN)/pip install --quiet --disable-pip-version-check --no-deps --no-build-isolation --editable .
RELEASE = $(BIN)/python -m tests.release $(PARTS) $(if $(SEED),--seed=$(SEED)) $(if $(FRESH),--fresh)

# Let Python cache bytecode: each node and command is a process, and takes twice as long to start without it.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: demo test test-fast test-properties decisions mutants release test-all needs lint docs bench lock lowest clean

demo: .venv/runtime
	$(BIN)/fencepost run workloads/scenarios/demo.yaml

# Tests mostly wait, so many run in parallel (tests/conftest.py groups those that must share a worker).
test: needs
	$(BIN)/python -m pytest -rfEs -m "not slow" --numprocesses 4 --dist loadgroup --no-loadscope-reorder \
	  --cpu-times=build/cpu-times/test.tsv $(OPTIONS)

# The tests that need no servers, containers or browser; tests/fast lists them as pytest arguments.
test-fast: .venv/development
	$(BIN)/python -m pytest -m "not slow and not containers" --numprocesses auto --dist loadgroup @tests/fast

# The property tests with a fresh seed, or with SEED. The other targets always use the seed in pyproject.toml.
test-properties: .venv/development
	@seed=$(or $(SEED),$$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')); echo "seed $$seed"; \
	$(BIN)/python -m pytest -q -m "hypothesis and not slow" --hypothesis-profile=fencepost --hypothesis-seed=$$seed \
	  $$(grep -rlE --include='test_*.py' '^from hypothesis' tests | sort) || \
	  { echo "Repeat all with: make test-properties SEED=$$seed"; \
	    echo "Repeat one with: $(BIN)/python -m pytest --hypothesis-profile=fencepost --hypothesis-seed=$$seed FILE::TEST"; exit 1; }

# Rewrites tests/decisions.txt, for all recordings or those in NAMES.
decisions: .venv/development
	set -f; $(BIN)/python -m tests.decisions --write $(NAMES)

# Disables conditions of the deciding code, and lists those that no test misses: COUNT of them, drawn from AREAS with
# SEED, or all in FILES. TESTS narrows the tests, and BUDGET limits their CPU seconds for each mutant.
mutants: .venv/development
	$(BIN)/python -m tests.mutants $(if $(SEED),--seed $(SEED)) $(if $(COUNT),--count $(COUNT)) \
	  $(if $(AREAS),--areas $(AREAS)) $(if $(FILES),--files $(FILES)) $(if $(TESTS),--tests $(TESTS)) \
	  $(if $(BUDGET),--budget $(BUDGET))

# Everything that a release must pass, or only its PARTS. It resumes at its failures, unless FRESH is set.
release: needs
	$(RELEASE)

# The same without sampling.
test-all: needs
	@tests/install-needs emulated/needs
	$(RELEASE) --whole

needs: .venv/development
	@tests/install-needs

lint: .venv/development
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/lint-imports --no-cache --no-logo
	$(BIN)/mypy
	$(BIN)/mkdocs build --strict

# Regenerates the reference of commands, cases, faults and checks.
docs: .venv/runtime
	$(BIN)/python -m tools.reference

bench: .venv/development
	$(BIN)/python -m bench

# Regenerates the lock files from pyproject.toml's lower bounds.
lock: .venv/development
	$(BIN)/uv pip compile --quiet --upgrade pyproject.toml --group build --universal --python-version 3.11 \
	  --generate-hashes --no-annotate --custom-compile-command "make lock" --output-file requirements.lock
	$(BIN)/uv pip compile --quiet --upgrade pyproject.toml --group build --group dev --universal --python-version 3.11 \
	  --generate-hashes --no-annotate --custom-compile-command "make lock" --output-file requirements-dev.lock

# Tests the lowest versions that pyproject.toml allows, on the oldest and the newest Python that are installed.
lowest: .venv/development
	tests/lowest-versions $(PYTHONS)

clean:
	rm -rf .venv build store *.egg-info .mypy_cache .ruff_cache .pytest_cache .hypothesis

# Debian ships the venv module as a separate package. Install it as root; otherwise tell the user its name.
.venv/bin/python:
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11))' || \
	  { echo "Fencepost needs Python 3.11 or newer; 'make PYTHON=/path/to/python3.11 ...' names another one" >&2; exit 1; }
	@$(PYTHON) -c 'import venv, ensurepip' 2>/dev/null || \
	  { [ "$$(id -u)" = 0 ] && apt-get update -qq && apt-get install -y -qq python3-venv; } || \
	  { echo "This Python cannot make virtual environments; on Debian: apt-get install python3-venv" >&2; exit 1; }
	$(PYTHON) -m venv .venv

# Install the lock files exactly, then the project itself without resolving its dependencies again.
.venv/runtime: .venv/bin/python requirements.lock pyproject.toml
	@echo "installing into .venv: $$(grep -c '^[a-z].*==' requirements.lock) packages, which takes a minute"
	$(BIN)/pip install --quiet --disable-pip-version-check --require-hashes -r requirements.lock
	$(INSTALL)
	@touch $@

.venv/development: .venv/runtime requirements-dev.lock
	@echo "installing the development tools into .venv"
	$(BIN)/pip install --quiet --disable-pip-version-check --require-hashes -r requirements-dev.lock
	@touch $@
