# Mezzo's targets. A bare `make` lists them.

GO      ?= go
SOURCE  := $(shell sed -n 's/^const Source = "\(.*\)"/\1/p' internal/version/version.go)
# v0.2.0-dev.12.gabc1234 before the source's version has a tag, v0.2.0 at the tag or without git, and v0.2.0-3-gabc1234 after it.
VERSION ?= $(shell git describe --tags --match $(SOURCE) --dirty 2>/dev/null || \
             { n=$$(git rev-list --count HEAD 2>/dev/null) && echo $(SOURCE)-dev.$$n.g$$(git describe --always --exclude '*' --dirty=.dirty); } || echo $(SOURCE))
LDFLAGS  = -s -w -X github.com/mezzo-cluster/mezzo/internal/version.version=$(VERSION)
# The tag leaves out gRPC's debug pages, whose templates would make the linker keep all exported methods. That costs the daemons memory.
FLAGS    = -trimpath -tags grpcnotrace
GOTEST   = $(GO) test $(FLAGS) -vet=off
SYSTEM  := $(or $(GOOS),$(shell uname -s | tr A-Z a-z))
BIN      = bin
# With GOARCH=arm64 on an amd64 machine, or the other way around, programs and packages are built for that architecture.
CROSS   := $(if $(GOARCH),$(filter-out $(shell $(GO) env GOHOSTARCH),$(GOARCH)))
ifneq ($(CROSS),)
BIN      = bin/$(CROSS)
ifeq ($(origin CC),default)
export CC = $(subst arm64,aarch64,$(subst amd64,x86_64,$(CROSS)))-linux-gnu-gcc
endif
endif
COMMANDS = mezzo mezzod mezzo-fetch
INIT     = ./plugins/isolator-linux/mezzo-init
# Every task has a mezzo-init, which is 60 KiB smaller with Go's older collector. This is empty for a Go that doesn't have it.
INITENV  = $(shell GOEXPERIMENT=nogreenteagc $(GO) env GOEXPERIMENT >/dev/null 2>&1 && echo GOEXPERIMENT=nogreenteagc)
SSHD     = $(if $(filter linux,$(SYSTEM)),./plugins/isolator-linux/mezzo-sshd)
PLUGINS  = allocator-drf authorizer-opa oversubscription-slack hook-cluster hook-zookeeper secret-vault logger-otlp
EXAMPLES = logger-archive hook-site secret-files authenticator-tokens
# What the demo runs. Only a cluster that keeps running has the job scheduler.
DEMO     = $(addprefix ./host/cmd/,mezzo mezzod mezzo-fetch) $(INIT) ./plugins/allocator-drf ./plugins/authorizer-opa ./examples/framework \
           $(if $(filter 1,$(KEEP)),./frameworks/jobs/cmd/mezzo-jobs $(SSHD))
ifeq ($(SYSTEM),linux)
DEMO     += ./plugins/isolator-linux ./plugins/isolator-cgroups ./plugins/isolator-disk ./plugins/volume-local
COMMANDS += mezzo-bench
PLUGINS  += isolator-linux isolator-cgroups isolator-cluster isolator-cni isolator-disk isolator-oci volume-local volume-dvdcli volume-csi
EXAMPLES += isolator-process volume-tmpfs
endif
# The programs for Windows: those of an agent, and the command line. Masters run on Linux.
EXE     ?= $(addprefix ./host/cmd/,mezzo mezzod mezzo-agent mezzo-fetch) $(INIT) ./frameworks/jobs/cmd/... ./examples/framework \
           ./plugins/authorizer-opa ./plugins/isolator-windows ./plugins/isolator-hcs
HAVE_CC  = $$($(GO) env CC) -E -include stdlib.h - </dev/null >/dev/null 2>&1
PREFIX  ?= /usr/local
# systemd looks for units in these two folders, whatever PREFIX is.
UNITS    = $(if $(filter /usr,$(PREFIX)),/usr,/usr/local)/lib/systemd/system

export CGO_ENABLED ?= 0

.DEFAULT_GOAL := help
.PHONY: help build install uninstall demo test test-release test-all unit sim policies conformance integration hostile faults nemesis acls groups cgroup2 windows lint fmt generate generate-check bench clean deps

help: ## list the targets
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## / {printf "  make %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: programs exe ## build every binary into bin/

.PHONY: programs
programs: ## build only those for this machine (GOARCH=arm64 builds into bin/arm64/)
	$(GO) build $(FLAGS) -ldflags '$(LDFLAGS)' -o $(BIN)/ $(addprefix ./host/cmd/,$(COMMANDS)) ./frameworks/jobs/cmd/... ./examples/... \
		$(addprefix github.com/mezzo-cluster/mezzo/sdk/examples/,$(EXAMPLES)) $(addprefix ./plugins/,$(PLUGINS)) $(SSHD)
	$(INITENV) $(GO) build $(FLAGS) -ldflags '$(LDFLAGS)' -o $(BIN)/ $(INIT)
ifeq ($(SYSTEM),linux)
	@if $(HAVE_CC); then \
		echo "$(GO) build -o $(BIN)/isolator-gpu ./plugins/isolator-gpu"; \
		CGO_ENABLED=1 CGO_CFLAGS='-O2 -g -Wno-deprecated-declarations' $(GO) build $(FLAGS) -ldflags '$(LDFLAGS) -extldflags=-Wl,-z,lazy' -o $(BIN)/isolator-gpu ./plugins/isolator-gpu; \
	else \
		rm -f $(BIN)/isolator-gpu; \
		echo "Without a C compiler, the plugin isolator-gpu is left out."; \
	fi
endif

.PHONY: darwin
darwin: ## cross-compile the programs for macOS into bin/darwin/
	GOOS=darwin $(MAKE) programs BIN=bin/darwin

# The flags make the programs smaller, which saves the agent memory.
.PHONY: exe
exe: ## cross-compile the programs for Windows into bin/windows/
	GOOS=windows GOARCH=amd64 $(GO) build $(FLAGS) -gcflags all=-l -ldflags '$(LDFLAGS) -funcalign 4' -o bin/windows/ $(EXE)
	GOOS= GOARCH= $(GO) run -trimpath ./windows/align bin/windows/*.exe

.PHONY: libmesos jvm
libmesos: ## build bin/libmesos.so, for Spark and other frameworks that use Mesos's drivers
	@if $(HAVE_CC); then \
		echo "$(GO) build -o $(BIN)/libmesos.so ./libmesos"; \
		CGO_ENABLED=1 $(GO) build $(FLAGS) -ldflags '$(LDFLAGS)' -buildmode c-shared -o $(BIN)/libmesos.so ./libmesos && rm -f $(BIN)/libmesos.h; \
	else \
		rm -f $(BIN)/libmesos.so; \
		echo "Without a C compiler, libmesos.so is left out."; \
	fi

jvm: ## test libmesos.so with Flink, and with Spark in every mode (needs root)
	@scripts/test jvm

install: programs libmesos ## install into PREFIX (/usr/local), with configuration in /etc/mezzo and systemd units (DESTDIR for packages)
	@DESTDIR='$(DESTDIR)' PREFIX='$(PREFIX)' UNITS='$(UNITS)' PLUGINS='$(PLUGINS) $(notdir $(wildcard $(BIN)/isolator-gpu))' BIN=$(BIN) scripts/install

uninstall: ## remove everything that install installed, except /etc/mezzo
	rm -rf '$(DESTDIR)$(PREFIX)/lib/mezzo' '$(DESTDIR)$(PREFIX)/share/mezzo'
	rm -f '$(DESTDIR)$(UNITS)/mezzo-master.service' '$(DESTDIR)$(UNITS)/mezzo-agent.service' '$(DESTDIR)$(UNITS)/mezzo-jobs.service'
	rm -f '$(DESTDIR)$(UNITS:/systemd/system=)/sysctl.d/60-mezzo.conf'
	cd '$(DESTDIR)$(PREFIX)' && rm -f bin/mezzo \
		share/bash-completion/completions/mezzo share/fish/vendor_completions.d/mezzo.fish share/zsh/site-functions/_mezzo

.PHONY: packages linux-packages deployments
packages: $(if $(CROSS),,exe mac-client) ## build the packages for Linux, a zip for Windows, and the command line for each system
	@$(MAKE) --no-print-directory linux-packages WINDOWS=$(if $(CROSS),,bin/windows) MAC=$(if $(CROSS),,bin/darwin_arm64)

.PHONY: mac-client
mac-client:
	GOOS=darwin GOARCH=arm64 $(GO) build $(FLAGS) -ldflags '$(LDFLAGS)' -o bin/darwin_arm64/ ./host/cmd/mezzo

linux-packages: DIST ?= dist
linux-packages: programs libmesos ## build a deb, an rpm, an image, an SBOM and checksums into dist/ (GOARCH=arm64 for Arm)
	$(if $(CROSS),env -u CC $(MAKE) programs GOARCH=)
	@VERSION='$(VERSION)' DIST='$(DIST)' WINDOWS='$(WINDOWS)' MAC='$(MAC)' PLUGINS='$(PLUGINS) $(notdir $(wildcard $(BIN)/isolator-gpu))' BIN=$(BIN) scripts/packages

deployments: ## test the packages and the Ansible role on Debian machines (needs root)
	@scripts/deployments

demo: ## start a cluster, run five tasks, and stop it (KEEP=1 leaves it running)
	$(GO) build $(FLAGS) -ldflags '$(LDFLAGS)' -o bin/ $(DEMO)
	@scripts/demo

test: ## run the tests that find bugs quickly (needs root)
	@scripts/test quick

test-release: ## run what a release must pass, except the parts that have passed on this commit (AGAIN=1 runs those too; needs root)
	@scripts/test release

test-all: ## run all parts beyond `make test` in the same way, which takes hours (PART=name runs one, PART=list lists them; needs root)
	@scripts/test $(or $(PART),all)

unit: ## run the unit tests of `make test`
	@scripts/test unit

sim: ## simulate clusters with random faults and planted bugs
	@scripts/test sim
	@scripts/test sim-bugs

policies: ## test and check the shipped policies
	@scripts/test policies

conformance: ## run the conformance tests with every shipped plugin
	@scripts/test conformance

integration: ## run all end-to-end tests, with real processes (needs root)
	@scripts/test integration

.PHONY: web screenshots
web: ## test the web UI in Chromium (needs root)
	@scripts/test web

screenshots: programs ## take the screenshots in docs/images (ALL=folder takes every page on every screen; needs root)
	@scripts/deps web
	@mkdir -p $(or $(ALL),docs/images)
	$(GOTEST) ./test/web -count 1 -screenshots $(abspath $(or $(ALL),docs/images)) \
		$(if $(ALL),-parallel 1,-run 'TestScreenshots|TestOneUI' -only 'overview-desktop,topology-dark,task-desktop,one-job-desktop')

hostile: ## attack real clusters and measure how other clients are affected (needs root)
	@scripts/test hostile

.PHONY: mutations
mutations: programs ## send 5,000 randomly grown calls to a cluster (SEED=5000 for the next ones; needs root)
	$(GOTEST) ./test/hostile -run 'TestMutatedCalls|TestGarbledBodies' -count 1 -timeout 90m \
		-mutations 5000 -seed $(or $(SEED),0)

faults: programs ## kill agents and plugins at 500 steps of launches (SEED=2 for others; needs root)
	$(GOTEST) ./test/network -run 'TestFaults$$' -count 1 -timeout 90m -v -faults 500 -seed $(or $(SEED),1)

nemesis: programs ## break a whole cluster at random, and check docs/guarantees.md (SECONDS=600, SEED=2, REPORTS=folder; needs root)
	@scripts/deps release restic
	$(GOTEST) ./test/nemesis -run 'TestNemesis$$' -count 1 -timeout 0 -v \
		-seconds $(or $(SECONDS),600) -seed $(or $(SEED),1) -reports '$(abspath $(REPORTS))'

acls: ## compare the policy for Mesos's ACLs with Mesos's rules on 100,000 random requests
	$(GOTEST) ./plugins/authorizer-opa/opa -run TestMesosACLs -count 1 -timeout 30m -acl-cases 100000

groups: programs ## launch and kill 10,000 task groups at random, and kill the agent in between (needs root)
	$(GOTEST) ./test/e2e -run 'TestRandomGroups$$' -count 1 -timeout 90m -v -groups 10000

cgroup2: ## run the tests for cgroups v2, in a small virtual machine
	@scripts/deps vm
	@scripts/cgroup2

windows: build ## run the tests for Windows, under Wine (needs root)
	@scripts/windows

lint: ## run gofmt, buf lint, shellcheck and actionlint, and golangci-lint, ruff and mypy on new code
	@scripts/lint

.PHONY: vulncheck
vulncheck: ## look for known vulnerabilities in the Go code that Mezzo calls (asks vuln.go.dev)
	CGO_ENABLED=1 scripts/tool govulncheck -tags grpcnotrace ./... ./sdk/...

fmt: ## format the Go files
	git ls-files '*.go' | xargs gofmt -w

.PHONY: get tidy pin-sdk
get: ## add or upgrade a dependency (MODULE=path@version)
	scripts/modules get $(or $(MODULE),$(error name the dependency: make get MODULE=path@version))

tidy: ## tidy go.mod and sdk/go.mod
	go -C sdk mod tidy
	scripts/modules mod tidy

pin-sdk: ## make go.mod, go.sum and go.work name the last commit that changed sdk/
	@scripts/pin-sdk

generate: ## generate Go from the .proto files
	scripts/tool buf generate

.PHONY: reference
reference: programs ## regenerate docs/reference from the code
	$(GO) run -trimpath ./test/reference

.PHONY: docs
docs: ## build the manual as a site with search, into site/ (needs pip and npm)
	@scripts/site

generate-check: generate ## fail if generated files are outdated
	git diff --exit-code -- '*.pb.go' '*_gen.go'

bench: build libmesos ## run the benchmarks in docs/benchmarks.md
	@scripts/deps benchmarks restic web pools
	@scripts/bench

deps: ## install what the tests need, except Wine, Flink and the machines for deployments
	@scripts/deps

clean: ## remove bin/, dist/ and site/
	rm -rf bin dist site
