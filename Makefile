# Everything that is done with Afloat's sources. `make` alone lists the targets.

SWIFT ?= swift
PYTHON ?= /usr/bin/python3
PREFIX ?= /usr/local
DESTDIR ?=
RELEASE = .build/release
QUICK = .build/quick/release
PROGRAMS = afloat afloat-elector afloat-balancer
RUN = $(PYTHON) integration/run_all.py
# Benchmarks and proofs import `lab` and `support`.
SCRIPT = PYTHONPATH='$(CURDIR)/cluster:$(CURDIR)/integration' $(PYTHON)
# Only a value on make's command line counts: AREA and BASE are common names in an environment.
given = $(if $(filter command line,$(origin $(1))),$(2)='$(subst ','\'',$($(1)))')
AREAS = $(call given,AREA,--area)
# The same for a positional argument, with a default.
argument = '$(subst ','\'',$(if $(filter command line,$(origin $(1))),$($(1)),$(2)))'
KEY_AND_OUTPUT = $(call argument,KEY) $(call argument,OUTPUT,.build/repository)
# The demos share the build of `make test`, unless the release build is newer. The optimiser would take most of a first run.
DEMO_BUILD := $(if $(filter $(RELEASE)/afloat,$(firstword $(shell ls -t $(RELEASE)/afloat $(QUICK)/afloat 2> /dev/null))),programs,quick)
DEMO = AFLOAT_BIN='$(CURDIR)/$(if $(filter quick,$(DEMO_BUILD)),$(QUICK),$(RELEASE))' $(PYTHON)
export SWIFT

.DEFAULT_GOAL := help
# Targets share .build and the machine's processors.
.NOTPARALLEL:
.PHONY: help dependencies build debug check areas costs test test-all unit integration conformance lint format reference demo-build demo demo-sites bench bench-compression bench-dns bench-http bench-http2 bench-tls bench-wide bench-failover bench-idle bench-calm bench-postgresql bench-zone bench-steering fuzz sim install uninstall package portable release-check release clean test-upgrade prove judge run

help:  ## this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# Checks the host for one purpose, and installs its missing Debian packages, as root.
packages-for-%:
	@cluster/lab/check-host $*
	@cluster/lab/install-dependencies $*

dependencies:  ## install the Debian packages of all targets now; each target installs its own anyway
	@cluster/lab/install-dependencies build lint package portable release demo demo-sites test-all guest platforms judge benchmark

build: packages-for-build  ## release build: .build/release/afloat with its two helper executables beside it
	packaging/compile programs
	@ls -l $(addprefix $(RELEASE)/,$(PROGRAMS)) | awk '{ printf "  %-34s %5.1f MB\n", $$NF, $$5 / 1e6 }'

debug: packages-for-build  ## debug build with the unit tests
	packaging/compile debug

check: packages-for-test-all  ## unit and integration tests of the areas that changed (since BASE=), or of AREA=tls,zone; minutes
	@$(RUN) check $(AREAS) $(call given,BASE,--base) -- $(ARGS)

areas: packages-for-runner  ## list the areas
	@$(RUN) areas

test: packages-for-test  ## unit tests, simulations and the main promises end to end, on the quick build or with BUILD=release
	@$(RUN) test $(AREAS) $(call given,BUILD,--build) -- $(ARGS)

test-all: packages-for-test-all  ## all areas without their slow tests, or AREA= with them, on the release build; WITHOUT=test MINUTES=55
	@$(RUN) test-all $(AREAS) $(call given,WITHOUT,--without) $(call given,MINUTES,--minutes) -- $(ARGS)

costs:  ## make the times of the last whole `make test` and `make test-all` the ones by which jobs are scheduled
	cp .build/results/costs.txt integration/costs.txt

unit: packages-for-build packages-for-runner  ## the unit tests alone
	@$(RUN) unit $(AREAS)

integration: packages-for-test-all  ## the integration tests alone, on the release build; ARGS="-s -k drain" goes to pytest
	@$(RUN) integration $(AREAS) -- $(ARGS)

conformance: packages-for-test-all build  ## HTTP/1.1 against other parsers and suites; LLHTTP=, H1SPEC=, DESYNC=, CACHE_TESTS= name checked-out vectors of others
	@LLHTTP=$(LLHTTP) H1SPEC=$(H1SPEC) DESYNC=$(DESYNC) CACHE_TESTS=$(CACHE_TESTS) CONFORM_COUNT=$(CONFORM_COUNT) CONFORM_SEED=$(CONFORM_SEED) $(PYTHON) -m pytest integration/proxy/conformance -q $(ARGS)

sim: packages-for-build packages-for-runner  ## simulate over many seeds: make sim SEEDS=1000 AREA=election
	@$(RUN) simulation $(AREAS) --seeds $(or $(SEEDS),1000)

fuzz: packages-for-build packages-for-runner  ## run every fuzzer for a while: make fuzz SECONDS=120 AREA=http
	@$(RUN) fuzz $(AREAS) --seconds $(or $(SECONDS_EACH),$(SECONDS),120)

prove: packages-for-test-all packages-for-guest packages-for-platforms  ## the long proofs of AREA=, or without it those of all areas; they can take hours
	@$(RUN) prove $(AREAS)

judge: packages-for-judge build  ## every fault on every set-up, or CELLS="three */mtu"; ARGS=--help explains the marks and options
	@$(SCRIPT) integration/judge/run.py $(call given,CELLS,--cells) $(ARGS)

lint: packages-for-lint  ## style of Swift, Python and shell sources
	@$(PYTHON) integration/lint.py

format:  ## format the Swift sources in place
	$(SWIFT) format -i -r Sources Tests Package.swift

reference: packages-for-runner build  ## generate the pages of commands and of the preflight, and the JSON Schema from configuration.md
	$(RELEASE)/afloat --experimental-dump-help | $(PYTHON) packaging/commands_page.py > .build/commands.md
	$(PYTHON) packaging/schema.py < docs/reference/configuration.md > .build/afloat.schema.json
	{ sed '/^<!--/q' docs/reference/preflight.md && $(RELEASE)/afloat risk-table; } > .build/preflight.md
	mv .build/commands.md .build/preflight.md docs/reference/
	mv .build/afloat.schema.json packaging/

demo-build: packages-for-build
	packaging/compile $(DEMO_BUILD)

demo: packages-for-demo demo-build  ## three nodes, three backends, one client, real faults; KEEP=1 leaves the cluster up
	@KEEP=$(KEEP) $(DEMO) cluster/lab/demo.py

demo-sites: packages-for-demo-sites demo-build  ## two sites and real resolvers: one site is killed, and clients find the other
	@$(DEMO) cluster/lab/demo_sites.py

test-upgrade: packages-for-demo build  ## a rolling upgrade from an older commit and back, under load: OLD=b983acc1
	@$(SCRIPT) integration/release/upgrade/rolling.py $(or $(OLD),b983acc1)

bench: bench-http bench-compression  ## the balancer: CPU per request, memory, health checks, reloads and kills under load; about 40 minutes
	@$(SCRIPT) integration/benchmarks/bench_http.py --rounds 5 --seconds 1 --threads 2 --scenario plain features 16k
	@$(SCRIPT) integration/benchmarks/bench_memory.py --idle 9000 --slow 9600
	@$(SCRIPT) integration/benchmarks/bench_checks.py
	@$(SCRIPT) integration/benchmarks/bench_resilience.py

bench-http: packages-for-benchmark build  ## CPU per proxied request, Afloat against Debian's HAProxy and nginx, interleaved; table and picture
	@mkdir -p .build/results
	@$(SCRIPT) integration/benchmarks/bench_http.py --json .build/results/http.json $(ARGS)
	@$(SCRIPT) integration/benchmarks/plot.py http .build/results/http.json .build/results/http.svg

bench-tls: packages-for-benchmark build  ## CPU of https requests and handshakes, memory, a storm: against HAProxy, nginx and bare libssl; 5 minutes
	@mkdir -p .build/results
	@$(SCRIPT) integration/benchmarks/bench_tls.py --json .build/results/tls.json $(ARGS)

bench-http2: packages-for-benchmark build  ## CPU per request over HTTP/2 against HAProxy and nginx, and an upload against HTTP/1.1: ARGS="--only upload"
	@mkdir -p .build/results
	@$(SCRIPT) integration/benchmarks/bench_http2.py --json .build/results/http2.json $(ARGS)

bench-wide: packages-for-benchmark build  ## CPU of every feature against HAProxy and nginx, sorted by ratio; 7 minutes: ARGS="--only sni"
	@mkdir -p .build/results
	@$(SCRIPT) integration/benchmarks/bench_wide.py --json .build/results/wide.json $(ARGS)

bench-compression: packages-for-benchmark build  ## CPU and size of compressed responses against nginx: ARGS="--rounds 5"
	@$(SCRIPT) integration/benchmarks/bench_compression.py $(ARGS)

bench-dns: packages-for-benchmark build  ## DNS answers per second against Debian's gdnsd, and a killed site behind real resolvers: ARGS="--only killed"
	@mkdir -p .build/results
	@$(SCRIPT) integration/benchmarks/bench_dns.py --json .build/results/dns.json $(ARGS)

bench-failover: packages-for-benchmark build  ## what a client misses at each kind of failover, Afloat against Debian's keepalived: ROUNDS=10
	@$(SCRIPT) integration/benchmarks/bench_failover.py --rounds $(or $(ROUNDS),10) $(ARGS)

bench-idle: packages-for-benchmark build  ## CPU and wake-ups of an idle node against keepalived with HAProxy, judged by its bar: ARGS="--older DIR"
	@$(SCRIPT) integration/benchmarks/bench_idle.py $(ARGS)

bench-calm: packages-for-benchmark build  ## whether a calm cluster stays calm: ARGS="--minutes 2 --heartbeat 10ms --busy 8"
	@$(SCRIPT) integration/benchmarks/bench_calm.py $(ARGS)

bench-postgresql: packages-for-benchmark build  ## PostgreSQL with one leader under faults, Afloat against Debian's Patroni: ARGS="--faults power-cut --rounds 5"
	@$(SCRIPT) integration/benchmarks/bench_postgresql.py $(or $(ARGS),--beside patroni)

bench-zone: packages-for-benchmark build  ## 1,000 simulated servers and 200 real agents, each figure judged by its bar: ARGS="--only cost dead"
	@$(SCRIPT) integration/benchmarks/bench_zone.py $(ARGS)

bench-steering: packages-for-benchmark build  ## CPU of direct mode and the tunnel against HAProxy and nftables DNAT, judged by bars; 2 minutes
	@$(SCRIPT) integration/benchmarks/bench_steering.py $(ARGS)

run: packages-for-test-all packages-for-benchmark build  ## one script below integration/: ARGS="benchmarks/bench_memory.py --idle 9000"
	@$(SCRIPT) integration/$(or $(ARGS),$(error name a script: make run ARGS="benchmarks/bench_memory.py --help"))

install: build  ## install under PREFIX (= /usr/local), below DESTDIR if that is set
	install -d $(DESTDIR)$(PREFIX)/bin $(DESTDIR)$(PREFIX)/libexec/afloat $(DESTDIR)$(PREFIX)/share/doc/afloat
	install -m 755 $(RELEASE)/afloat $(DESTDIR)$(PREFIX)/bin/afloat
	install -m 755 $(RELEASE)/afloat-elector $(RELEASE)/afloat-balancer $(DESTDIR)$(PREFIX)/libexec/afloat/
	install -m 644 README.md LICENSE CHANGELOG.md $(DESTDIR)$(PREFIX)/share/doc/afloat/
	for file in $$(find docs -type f); do install -D -m 644 $$file $(DESTDIR)$(PREFIX)/share/doc/afloat/$$file || exit; done

uninstall:  ## remove what `make install` with the same PREFIX and DESTDIR has installed
	rm -f $(DESTDIR)$(PREFIX)/bin/afloat
	rm -rf $(DESTDIR)$(PREFIX)/libexec/afloat $(DESTDIR)$(PREFIX)/share/doc/afloat

package: packages-for-package build  ## Debian packages: .build/package/afloat_VERSION_ARCH.deb, and one with debug symbols
	@packaging/build $(PACKAGE_VERSION)

portable: packages-for-portable package  ## for other systems, in .build/portable: a .deb, an RPM, a tarball, an OCI image and its Compose file
	@rm -rf .build/portable
	packaging/portable/build .build/package/afloat_*.deb .build/portable
	packaging/container/build .build/package/afloat_*.deb .build/portable
	@ls -l .build/portable/* | awk '{ printf "  %-80s %5.1f MB\n", $$NF, $$5 / 1e6 }'

release-check: packages-for-release
	@packaging/release --check $(KEY_AND_OUTPUT)

release: release-check portable  ## all packages, checksums and a signed apt repository: KEY=FINGERPRINT OUTPUT=.build/repository
	@packaging/release $(KEY_AND_OUTPUT) .build/package .build/portable

clean:  ## remove everything built
	rm -rf .build
