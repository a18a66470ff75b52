# The two that matter: `make up` and `make test`. CONTRIBUTING.md explains the three tiers of tests.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

GO       ?= go
GOLANGCI ?= v2.16.0
CACHE    := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/hactl
TOOLS    := $(CACHE)/tools
LINT     := $(TOOLS)/golangci-lint-$(GOLANGCI)
KUBEBIN  := $(GO) run ./tools/kubebin
TAGS     := e2e,upgrade,alerts,lab,matrix,vm,cilium,faults,systemd,browser,prometheus

# One way of compiling for all but the race detector, which needs cgo: what one
# target has compiled, the others find in the cache.
export CGO_ENABLED := 0
# The compiler is about a quarter faster if it collects garbage less often; the tests run with Go's default.
# It also leaves out the debug information, which the linker would drop. test/programs and deploy/packages do the same.
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -gcflags=all=-dwarf=false '-toolexec=env GOGC=400'

# The commit, also where go may not look for it (-buildvcs=false).
STAMP = -s -w -X github.com/hactl/hactl/internal/base/version.commit=$(shell git rev-parse HEAD 2>/dev/null)

TIERS := test lab nightly
DAILY := up down build check unit lint journey due packages

# describe prints the help of these targets.
describe = for t in $(1); do awk -F ':.*\#\# ' -v t=$$t '$$1 == t {printf "  make %-16s %s\n", t, $$2}' Makefile; done

.PHONY: help
help:
	@echo "The three tiers of tests:"; $(call describe,$(TIERS))
	@echo "Every day:"; $(call describe,$(DAILY))
	@echo "make help-all lists the other targets, too."

.PHONY: help-all
help-all:
	@$(call describe,$$(grep -oE '^[a-z0-9-]+:' Makefile | tr -d : | uniq))

.PHONY: build
build: ## bin/hactl and bin/podmaster
	@mkdir -p bin
	$(GO) build -ldflags "$(STAMP)" -o bin/ ./cmd/hactl
	@# Many podmasters wait on a host: without gRPC's request traces and cli's manual pages, 0.9 MB less each.
	$(GO) build -tags grpcnotrace,urfave_cli_no_docs -ldflags "$(STAMP)" -o bin/ ./cmd/podmaster

.PHONY: kube
kube: ## bin/kube: the Kubernetes components (downloaded or else compiled, then cached); KUBE=release or KUBE=source allows only one way
	@$(KUBEBIN) --download --link bin/kube

.PHONY: up
up: build kube ## start three masters on this machine
	@bin/hactl dev up

.PHONY: down
down: build ## stop them
	@bin/hactl dev down

# Outside the clone, so that it is built once a machine.
$(LINT):
	@echo "golangci-lint $(GOLANGCI): building it once" >&2
	@mkdir -p $(TOOLS)/new
	@GOBIN=$(TOOLS)/new GOFLAGS="$(GOFLAGS) -mod=mod" $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(GOLANGCI)
	@mv $(TOOLS)/new/golangci-lint $@

.PHONY: linter
linter: $(LINT)

.PHONY: check
check: RACE = 1
check: lint unit ## the quick loop: format, vet, lint, layers, unit tests with the race detector

# The linter's govet is go vet, so `make test` does not run that again.
.PHONY: lint
lint: $(LINT) ## format, vet and lint, on the code of all build tags
	@bad=$$(gofmt -l $$(git ls-files '*.go')); test -z "$$bad" || { echo "$$bad"; echo "run: gofmt -w on these" >&2; exit 1; }
	$(LINT) run --build-tags $(TAGS) ./...

# The race detector compiles everything a second time, and makes the tests several times slower, so RACE=1 asks for it.
# With it, each process would sleep for a second before it exits, and the tests start hundreds.
UNIT = $(if $(filter 1,$(RACE)),CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(GO) test -race,$(GO) test)

.PHONY: unit
unit: ## only the unit tests; RACE=1 adds the race detector
	@PATH=$$PATH:/usr/sbin type curl ip nft ssh systemd-analyze &>/dev/null || deploy/vagrant/lxc/packages curl iproute2 nftables openssh-client systemd
	$(UNIT) -vet=off -timeout 30m -p 5 -skip '^TestCompiles$$' ./... # most of them wait: for elections, for time-outs
	$(GO) test -vet=off -count=1 ./test/macos # a type check: the race detector leaves it out, and Go's cache misses a new file
	$(GO) test -C deploy/packages . # a module of its own: nobody who builds hactl needs what makes packages

E2E := $(GO) test -vet=off -tags e2e -count=1 -timeout 30m -parallel 3
# What e2e-kube skips, e2e-tools runs: the tests that need further programs, and slow ones of optional parts.
NEED_TOOLS := ^TestBadDays$$|^TestThreeMasters$$/^acceptance$$|^TestOneMaster$$/^(ABAC|etcd.s_own_tools)$$
SLOW       := ^TestTestRestore$$|^TestThreeMasters$$/^(drill|a_maintenance_lapses|without_the_additions_to_etcd)$$

.PHONY: e2e
e2e: e2e-kube e2e-tools ## the end-to-end tests, on real Kubernetes components

.PHONY: e2e-kube
e2e-kube: build kube ## the quick ones that need no further program compiled
	@deploy/vagrant/lxc/packages prometheus
	$(E2E) -skip '$(NEED_TOOLS)|$(SLOW)' ./test/e2e ./internal/addons/applier ./internal/agent/endpoints ./internal/agent/nodefailover ./internal/kube/protect ./internal/lease/standby ./internal/volumes

E2E_TOOLS := $(E2E) -run '$(NEED_TOOLS)|$(SLOW)' ./test/e2e; $(E2E) ./internal/ops/adopt/plan

.PHONY: e2e-tools
e2e-tools: build kube ## the slow ones, and those that need KWOK, kubeadm or etcd's tools
	@for set in kwok peers kubeadm; do $(KUBEBIN) $$set >/dev/null; done
	$(E2E_TOOLS)

.PHONY: upgrade
upgrade: build kube ## from each release's programs to these, under load
	@$(KUBEBIN) between >/dev/null
	$(GO) test -tags e2e,upgrade -count=1 -timeout 60m -run '^Test(Upgrade|Emulation|RecordIsTrue|WarmScheduler)$$' ./test/e2e
	$(GO) test -tags faults,upgrade -count=1 -timeout 20m -run '^TestTwoReleasesShareALock$$' ./test/faults/lease
	$(GO) test -tags faults -count=1 -timeout 20m -run '^TestMutants' ./internal/ops/upgrade

.PHONY: rotate
rotate: build kube ## each key and CA that can be changed, under load, and CAs that expire (50 min)
	$(GO) test -tags e2e,upgrade -count=1 -timeout 150m -run '^TestRotate|^TestRenewCAs' ./test/e2e
	$(GO) test -tags faults -count=1 -timeout 20m -run '^TestMutants' ./internal/ops/rotate

.PHONY: year
year: build kube ## the clock of a cluster moves by more than a year, and certificates are renewed by themselves (3 min)
	$(GO) test -tags e2e,upgrade -count=1 -timeout 40m -run '^TestAYear$$' ./test/e2e

# These compare the latencies of two balancers, so no other test runs beside them.
ATTACKS := ^Test(Attacks|Liars|OneByteThenStall)$$

.PHONY: faults
faults: build kube faults-volumes ## faults on real processes, each once; HACTL_FAULT_REPEATS=50, HACTL_FAULT_LONG=1 for more
	@deploy/vagrant/lxc/packages nftables $(if $(HACTL_FAULT_LONG),haproxy)
	$(GO) test -tags faults -count=1 -timeout 60m -skip '$(ATTACKS)' ./test/faults/... ./internal/kube ./internal/kube/podhold ./internal/lb/pods ./internal/ops/adopt ./internal/ops/bootstrap ./internal/ops/recovery ./internal/ops/restore ./internal/ops/undelete ./internal/backup/stream ./internal/desk/helm
	$(GO) test -tags faults -count=1 -timeout 20m -run '^TestMutantsAreCaught$$' ./internal/desk/apply ./internal/etcdcluster/additions/gray ./internal/kube/serving ./internal/lb ./internal/vip
	$(GO) test -tags faults -count=1 -timeout 30m -run '$(ATTACKS)' ./test/faults/lb
	$(GO) test -tags e2e,faults -count=1 -timeout 20m -run '^TestContinuousBackup$$' ./test/e2e

.PHONY: faults-volumes
faults-volumes: ## those of the volumes' copies, with restic and databases under load (root, Debian packages)
	@deploy/vagrant/lxc/packages restic sqlite3 postgresql e2fsprogs xfsprogs btrfs-progs strace
	$(GO) test -tags faults -count=1 -timeout 80m ./internal/volumes/...

# In namespaces of its own: what is cut there is nobody else's network, and everything ends with the command.
RANDOM_FAULTS = unshare --net --pid --mount-proc --fork --kill-child sh -c 'ip link set lo up && "$$@"; exit $$?' sh bin/faults-random

.PHONY: bin/faults-random
bin/faults-random: build kube
	@deploy/vagrant/lxc/packages nftables strace e2fsprogs
	$(GO) build -o $@ ./test/faults/random

.PHONY: faults-random
faults-random: bin/faults-random ## two faults at a time, drawn from a printed seed, under clients whose history is judged (root); FOR=1h SEED= FIRST= MASTERS=3 ONLY=
	@$(RANDOM_FAULTS) -for $(or $(FOR),1h) $(if $(SEED),-seed $(SEED)) $(if $(FIRST),-first $(FIRST)) $(if $(MASTERS),-masters $(MASTERS)) $(if $(ONLY),-only '$(ONLY)')

.PHONY: faults-mutants
faults-mutants: bin/faults-random ## versions of hactl that lose writes or answer from old data, which the judges must catch in a real cluster (root); MUTANT=
	@for m in $(or $(MUTANT),$$(bin/faults-random -mutant list)); do $(RANDOM_FAULTS) -mutant "$$m"; done

.PHONY: faults-full
faults-full: build kube ## all of test/faults, also on systemd hosts and with a real kubelet and S3 server (root, Debian packages)
	@deploy/vagrant/lxc/packages nftables strace
	@for set in peers node s3; do $(KUBEBIN) $$set >/dev/null; done
	$(GO) test -tags faults,lab -count=1 -timeout 90m -p 2 -parallel 3 -skip '$(ATTACKS)' ./test/faults/... ./internal/desk/helm # most of them wait
	$(GO) test -tags faults -count=1 -timeout 30m -run '$(ATTACKS)' ./test/faults/lb

# By one command, which runs several at once: each waits most of the time. The attacks on the balancer are left to
# `make faults` and the nightly; internal/lb has a quick test for each.
.PHONY: waiting
waiting: build kube
	@deploy/vagrant/lxc/packages nftables strace chromium fonts-dejavu-core prometheus restic
	$(GO) test -vet=off -tags faults,browser,prometheus -count=1 -timeout 60m -p 4 -skip '$(ATTACKS)' ./test/faults/... ./internal/lb/pods ./internal/ops/adopt ./internal/status/dashboard ./internal/addons/monitoring
	$(GO) test -vet=off -tags faults -count=1 -run '^TestAn?(Damaged|EmptyOrFailed|Unreadable)Copy' ./internal/volumes/node

.PHONY: browser
browser: ## the dashboard in a real Chromium; HACTL_SCREENSHOTS=DIR keeps its pictures
	@deploy/vagrant/lxc/packages chromium fonts-dejavu-core
	$(GO) test -tags browser -count=1 ./internal/status/dashboard

.PHONY: monitoring
monitoring: ## the alerts, as Prometheus' own tool tests them
	@deploy/vagrant/lxc/packages prometheus
	$(GO) test -tags prometheus -count=1 ./internal/addons/monitoring

.PHONY: alerts
alerts: build kube ## a real Prometheus sees each alert fire for its fault, and end after it; a full etcd is repaired (8 min)
	@deploy/vagrant/lxc/packages prometheus
	$(GO) test -tags e2e,alerts -count=1 -timeout 40m -run '^Test(Alerts|FullOfHistory|DamageIsRepaired)$$' ./test/e2e

.PHONY: charts
charts: build kube ## add-ons in cluster.yaml, with Helm 3 and 4 and a dev cluster (a few minutes; micromamba); HACTL_CILIUM_CHART=DIR also tries that recipe
	$(GO) test -tags e2e -count=1 -timeout 30m -run '^TestAddonsOfTheFile$$' ./internal/desk/apply

.PHONY: fuzz
fuzz: ## every fuzz target for 20 s; FUZZTIME=5m for more
	@failed=; \
	for target in $$(git grep '^func Fuzz' -- '*_test.go' | sed -E 's,/[^/]*:func (Fuzz[A-Za-z0-9_]*).*,:\1,'); do \
		$(GO) test -run '^$$' -fuzz "^$${target#*:}\$$" -fuzztime $(or $(FUZZTIME),20s) "./$${target%:*}" || failed="$$failed $$target"; \
	done; \
	test -z "$$failed" || { echo "these fail on what is now in their testdata/fuzz:$$failed" >&2; exit 1; }

.PHONY: nightly
nightly: build kube ## for a release: packages, virtual machines, conformance, long runs (a night or more; root); PARTS='upgrade fuzz'
	@deploy/vagrant/lxc/packages nftables haproxy
	@for set in peers node; do $(KUBEBIN) $$set >/dev/null; done
	@test/nightly $(PARTS)

.PHONY: journey-programs
journey-programs: kube
	@for set in node cni addons optional s3; do $(KUBEBIN) $$set >/dev/null; done

.PHONY: journey journey-full
journey: JOURNEY = TestShortJourney
journey: ## one cluster's life on systemd hosts, from the packages to a restore (root, Debian packages, micromamba)
journey-full: JOURNEY = TestJourney
journey-full: ## the same with mistakes, a changed file, MetalLB, a worker, network policies, a second power cut and an undelete
journey-full journey: journey-programs
	@deploy/vagrant/lxc/packages restic
	@mkdir -p bin
	$(GO) test -vet=off -tags lab -count=1 -timeout 60m -v -run '^$(JOURNEY)$$' ./test/packages | tee bin/journey.log || \
		{ echo "Before the hosts' logs, the step that failed said:"; grep -m1 -B20 ': === m1 (' bin/journey.log; exit 1; } >&2

LAB_TESTS := ./test/hosts/... ./test/faults/... ./test/masters/... ./test/telemetry/... ./test/whole/... ./test/kubeadm/...

# unless_tools_passed runs a command if e2e-tools is due, unless LAB selects tests. The file $$pass records its pass.
unless_tools_passed = $(if $(LAB),:,pass=$(CACHE)/suite/e2e-tools/$$($(GO) run ./test/suite -key -tag e2e ./test/e2e ./internal/ops/adopt/plan); test -e "$$pass" || { $(1); })

.PHONY: lab
lab: build kube ## for a change to what runs on hosts: the tests on systemd hosts that are due (hours; root); LAB='-run Restore -again'
	@for set in peers kwok node cni addons optional collector victorialogs s3 kubeadm oldetcd next; do $(KUBEBIN) $$set >/dev/null; done
	@$(call unless_tools_passed,echo "due  make e2e-tools"; $(E2E_TOOLS); install -D -m 644 /dev/null "$$pass")
	$(GO) run ./test/suite $(LAB) $(LAB_TESTS)

.PHONY: matrix
matrix: build kube ## the lab's tests with other releases of Kubernetes, hactl and Debian (root); LAB='-run Suites'
	@for set in before between betweennode; do $(KUBEBIN) $$set >/dev/null; done
	$(GO) run ./test/suite -tag lab,matrix -beyond lab $(LAB) $(LAB_TESTS)

.PHONY: due
due: kube ## list what make lab would run, with the time that each test took last
	@$(call unless_tools_passed,echo "due  make e2e-tools")
	@$(GO) run ./test/suite -list $(LAB) $(LAB_TESTS)

.PHONY: vm
vm: kube ## a master and a worker with a kernel of their own, SELinux, watchdog devices, and arm64, all emulated by QEMU; goes on where it stopped (hours; root, Debian packages); LAB='-run Worker'
	@deploy/vagrant/lxc/packages apt-utils e2fsprogs openssh-client qemu-system-x86 qemu-utils restic
	@for set in node cni addons containerd; do $(KUBEBIN) $$set >/dev/null; done
	$(GO) run ./test/suite -tag lab,vm -run '^Test(VM|ARM64)' $(LAB) ./test/packages ./internal/failover/fencer

.PHONY: cilium
cilium: ## the manual's recipe for Cilium on systemd hosts, without and with kube-proxy, each with a power cut (12 min, and Cilium's build once; root, Debian packages, micromamba)
	@for set in kube node cni addons cilium; do $(KUBEBIN) $$set >/dev/null; done
	$(GO) test -tags lab,cilium -count=1 -timeout 40m -v -run '^TestCilium$$' ./test/packages

.PHONY: conformance
conformance: build kube ## Kubernetes' conformance suite on a cluster in the lab, then a part of it during power cuts; goes on where it stopped (root, Debian packages); CONFORMANCE='-round calm -run DNS'
	key=$$($(GO) run ./test/suite -key ./test/conformance); $(GO) run ./test/conformance -results bin/conformance/$$key $(CONFORMANCE)

.PHONY: masters
masters: build kube ## hactl bootstrap on three systemd hosts: the short part of the lab (root, Debian packages)
	$(GO) test -tags lab -count=1 -timeout 15m -run '^(TestThreeAtOnce|TestUnits)$$' ./test/masters

.PHONY: kubelet
kubelet: build kube ## a real kubelet and containerd on systemd hosts: the part of the lab that needs them (root, Debian packages)
	@$(KUBEBIN) peers >/dev/null
	@$(KUBEBIN) node >/dev/null
	$(GO) test -tags lab -count=1 -timeout 40m -p 1 -run '^(TestKubelet|TestLabPod)$$' ./test/masters ./test/faults/lease

.PHONY: vagrant
vagrant: build kube ## three masters and a worker by Vagrant on LXC, for real, with the smoke test (root, Debian packages)
	deploy/vagrant/lxc/run

.PHONY: vagrant-validate
vagrant-validate: build # the Vagrantfile and its scripts; starts nothing
	deploy/vagrant/validate

.PHONY: test
test: build kube unit vagrant-validate waiting e2e-kube ## for each change: unit, fault and end-to-end tests; RACE=1 adds the race detector

.PHONY: figures
figures: build kube ## the figures of docs/benchmarks.md in one run; goes on where it stopped (two hours; root, Debian packages); PARTS='build failover' FIGURES_DIR=
	@bench/figures $(PARTS)

.PHONY: bench
bench: build kube ## print the measures
	@$(KUBEBIN) kwok >/dev/null
	$(GO) run ./bench/dev

.PHONY: bench-failover
bench-failover: build kube ## what nodes, pods and people notice of failures, with hactl and with a stock and a tuned control plane; writes the table in docs/benchmarks.md (at most 150 min, goes on where it stopped; root, Debian packages); BENCH='-smoke -stack tuned'
	@$(KUBEBIN) peers >/dev/null
	$(GO) run ./bench/failover -write -peers "$$($(KUBEBIN) --where peers)" $(BENCH)

.PHONY: bench-lease
bench-lease: build kube ## podmaster beside etcdctl lock and kube-scheduler's own election, 50 times each (40 min); BENCH='-repeats 5 -only planned'
	@$(KUBEBIN) peers >/dev/null
	@peers=$$($(KUBEBIN) --where peers); $(GO) run ./bench/lease -podmaster bin/podmaster -etcd "$$peers/etcd" -etcdctl "$$peers/etcdctl" \
		-kube bin/kube -out bench-lease $(BENCH)

.PHONY: bench-defrag
bench-defrag: build ## what clients notice while three etcd members of 1 GB are defragmented, beside etcdctl (5 min); BENCH='-size 256'
	@$(KUBEBIN) peers >/dev/null
	$(GO) run ./bench/defrag -peers "$$($(KUBEBIN) --where peers)" $(BENCH)

.PHONY: bench-backup
bench-backup: build kube ## a backup of 1 GB beside etcdctl's snapshot, and what clients of the API notice (7 min); BENCH='-size 300'
	@$(KUBEBIN) peers >/dev/null
	$(GO) run ./bench/backup -peers "$$($(KUBEBIN) --where peers)" $(BENCH)

.PHONY: bench-continuous
bench-continuous: build kube ## the continuous backup: what a disaster would lose, its cost in write rate, an hour's backlog, and the replay of 1 and 10 hours (15 min)
	$(GO) test -tags e2e,faults -run '^$$' -bench ContinuousBackup -benchtime 1x -timeout 30m ./test/e2e
	$(GO) test -run '^$$' -bench 'Replay|CatchUp' -benchtime 1x -timeout 30m ./internal/backup/stream

.PHONY: bench-restore
bench-restore: build kube ## a backup of 1 GB restored, beside etcdutl with a plain snapshot (5 min); BENCH='-repeats 3'
	@$(KUBEBIN) peers >/dev/null
	$(GO) run ./bench/restore -peers "$$($(KUBEBIN) --where peers)" $(BENCH)

.PHONY: bench-masters
bench-masters: build kube ## how long bootstrap, join, restore and recover take on systemd hosts (root, Debian packages); BENCH='-repeats 1 -only recover'
	$(GO) run ./bench/masters $(BENCH)

.PHONY: bench-large
bench-large: build kube ## failover, maintenance and memory with up to 2,000 nodes and 75,000 pods, extrapolated against the default time limits (20 GB; resumable); rewrites a table in docs/benchmarks.md
	$(GO) run ./bench/large $(or $(BENCH),-write)

.PHONY: bench-idle
bench-idle: ## 50,000 idle connections through each load balancer, in a virtual machine (10 min; Debian packages); BENCH='-idle 20000'
	@bench/lb/vm $(BENCH)

.PHONY: packages
packages: build ## dist/: .deb, .rpm and .tar.gz of hactl, hactl-kube, hactl-node, podmaster and hactl-lb, for amd64 and arm64, and hactl for macOS; PACKAGES='-arch amd64 -only hactl'
	$(GO) test -C deploy/packages .
	$(GO) run -C deploy/packages . $(PACKAGES)

.PHONY: packages-lab
packages-lab: build kube ## go install, completion in zsh and fish, the packages on systemd hosts, and hactl apply on later days (root, Debian packages)
	@deploy/vagrant/lxc/packages restic
	$(GO) run ./test/suite $(LAB) ./test/packages

.PHONY: release
release: export KUBE ?= source
release: ## the packages of a tag, and dist/repository for apt and dnf, after a proof that go install takes it; SIGNING_KEY=FINGERPRINT BASE_URL=https://…
	$(if $(and $(SIGNING_KEY),$(BASE_URL)),,$(error a release is signed: make release SIGNING_KEY=FINGERPRINT BASE_URL=URL, with a key from gpg --list-secret-keys and the address at which dist/repository will be served))
	@deploy/vagrant/lxc/packages apt-utils createrepo-c gpg gpg-agent rpm
	$(GO) test -tags lab -count=1 -run '^TestGoInstall$$' ./test/packages
	$(GO) test -C deploy/packages .
	$(GO) run -C deploy/packages . -release -key '$(SIGNING_KEY)' -url '$(BASE_URL)' $(PACKAGES)

.PHONY: clean
clean: ## remove bin/ (not the caches)
	rm -rf bin
