package apply

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/desk/roster"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/maintenance"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

// admission is a master m1 and a worker w1, which is about to be joined.
type admission struct {
	hasNode, revoked bool      // what the cluster says about w1
	silent           bool      // it says nothing
	oldMaster        bool      // its hactl has no --node, and does not list revocations; no master has kubectl
	listed           bool      // the masters' cluster.yaml has had w1 before this run
	oldestMaster     bool      // nor does it list nodes
	role             plan.Role // what w1 says about itself
	uncertified      bool      // w1 has no valid certificate
	interrupted      bool      // the user ends the run during the join
	rejoin, restore  bool      // what the user says
	stillReady       bool      // the node counts as ready at the first join

	ca       []byte
	valid    map[string]string // by token ID: whom it admits
	made     int
	anyName  bool // a token for any name has existed
	cancel   context.CancelFunc
	got      string // whom the token that w1 has got admits; empty: it got no ticket
	loggedIn bool   // on w1
	said     strings.Builder
}

type admitted struct {
	*admission
	master bool
}

func (a admitted) Run(ctx context.Context, c remote.Command) error {
	has := func(arg string) bool { return slices.Contains(c.Args, arg) }
	if !a.master {
		a.loggedIn = true
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case has("survey") && a.master:
		fmt.Fprintln(c.Stdout, `facts {"role": "master", "cluster": "prod", "name": "m1", "running": true}`+"\nsystemd\nend")
	case has("survey") && a.uncertified:
		fmt.Fprintln(c.Stdout, "systemd\nnode-certificate\nend")
	case has("survey"):
		fmt.Fprintln(c.Stdout, "systemd\nend")
	case has("maintenance"):
		return a.list(c)
	case has("--kubeconfig"):
		return &remote.ExitError{Code: 127} // there is no kubectl
	case has("--node") && a.oldMaster:
		return &remote.ExitError{Code: exitcode.Usage, Stderr: "unknown flag --node"}
	case has("create"):
		a.made++
		id := fmt.Sprintf("id%04d", a.made)
		if a.valid[id] = "anybody"; has("--node") {
			a.valid[id] = c.Args[len(c.Args)-1]
		}
		a.anyName = a.anyName || a.valid[id] == "anybody"
		fmt.Fprintln(c.Stdout, joining.Ticket{Cluster: "prod", Token: id + ".0123456789abcdef", Servers: []string{"10.0.0.11:6443"}, CA: a.ca})
	case has("revoke"):
		delete(a.valid, c.Args[len(c.Args)-1])
	case has("join"):
		if a.interrupted {
			a.cancel()
		}
		t, err := joining.ParseTicket(c.Secret)
		if err != nil {
			return err
		}
		if a.got = a.valid[t.Token[:6]]; !strings.HasSuffix(t.Token, "abcdef") { // not even one that was revoked
			a.got = "nobody"
		}
		if a.stillReady {
			a.stillReady = false
			return &remote.ExitError{Code: exitcode.Refused, Stderr: "the cluster has a node w1, which is ready: another machine"}
		}
		if a.got == "nobody" && a.uncertified {
			return &remote.ExitError{Code: exitcode.Refused, Stderr: "the cluster does not take the token: it expired or was revoked"}
		}
	}
	return nil
}

func (a *admission) list(c remote.Command) error {
	switch {
	case a.silent:
		return &remote.ExitError{Code: exitcode.Unreachable, Stderr: "connection refused"}
	case a.oldestMaster:
		return &remote.ExitError{Code: exitcode.Usage, Stderr: "unknown command"}
	}
	l := maintenance.Listing{Machines: []status.Maintenance{{Machine: "w11"}}, Revoked: []string{"w10"}}
	if a.hasNode {
		l.Machines = append(l.Machines, status.Maintenance{Machine: "w1"})
	}
	if a.revoked {
		l.Revoked = append(l.Revoked, "w1")
	}
	if a.oldMaster {
		l.Revoked = nil
	}
	return json.NewEncoder(c.Stdout).Encode(l)
}

func (a *admission) run(t *testing.T) *run {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	a.ca, a.valid = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), map[string]string{}
	cfg := Config{Desired: plan.Desired{Cluster: clusterOf(t, oneMaster+"workers: [{name: w1, address: 10.0.0.21}]")}, Parallel: 1}
	cfg.Host = func(m config.Machine) remote.Runner { return admitted{a, m.Master} }
	if a.rejoin {
		cfg.Rejoin = []string{"w1"}
	}
	if a.restore {
		cfg.Backup = &plan.Backup{}
	}
	r := running(cfg, "")
	installed := cfg.Cluster
	if !a.listed {
		installed = clusterOf(t, oneMaster)
	}
	r.survey.found.Machines["m1"] = plan.Facts{Role: plan.Master, Config: installed}
	r.survey.found.Machines["w1"] = plan.Facts{Role: a.role, Uncertified: a.uncertified}
	return r
}

func (a *admission) join(t *testing.T) error {
	r := a.run(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	a.cancel = cancel
	err := r.joins.joinWorker(ctx, machine{r.fleet.machines["w1"].host, &a.said}, plan.Task{Machine: "w1"})
	if len(a.valid) > 0 {
		t.Errorf("these tokens are left: %v", a.valid)
	}
	if a.anyName && !a.oldMaster {
		t.Error("a token for any name was made")
	}
	return err
}

func TestTheClusterDecidesWhoGetsAToken(t *testing.T) {
	for name, c := range map[string]struct {
		*admission
		admits, says string
	}{
		"a new machine":                    {&admission{}, "w1", ""},
		"a node that was deleted":          {&admission{role: plan.Worker}, "w1", ""},
		"a node that calls itself ill":     {&admission{hasNode: true, role: plan.Worker}, "nobody", ""},
		"a node that calls itself empty":   {&admission{hasNode: true, uncertified: true}, "nobody", "--rejoin w1"},
		"a reinstalled machine":            {&admission{hasNode: true, uncertified: true, rejoin: true}, "w1", ""},
		"a node in a restore":              {&admission{hasNode: true, role: plan.Worker, restore: true}, "nobody", ""},
		"an empty machine in a restore":    {&admission{hasNode: true, uncertified: true, restore: true}, "w1", ""},
		"whose node still counts as ready": {&admission{hasNode: true, uncertified: true, restore: true, stillReady: true}, "w1", "still counts as ready"},
		"the same without a restore":       {&admission{hasNode: true, uncertified: true, rejoin: true, stillReady: true}, "w1", "which is ready"},
		"a revoked node":                   {&admission{revoked: true, role: plan.Worker}, "", "was revoked"},
		"a revoked node, by all means":     {&admission{revoked: true, rejoin: true, restore: true}, "", "was revoked"},
		"no answer":                        {&admission{silent: true, uncertified: true}, "nobody", "ask m1 about the cluster's nodes"},
		"no answer, and a node":            {&admission{silent: true, role: plan.Worker}, "nobody", ""},
		"Ctrl-C during the join":           {&admission{interrupted: true}, "w1", ""},
		"an old master, and a node":        {&admission{oldMaster: true, hasNode: true, role: plan.Worker}, "nobody", ""},
		"an old master, an empty node":     {&admission{oldMaster: true, hasNode: true, uncertified: true}, "nobody", "--rejoin w1"},
		"the oldest master, and a node":    {&admission{oldMaster: true, oldestMaster: true, role: plan.Worker}, "nobody", ""},
		"the oldest master, a new one":     {&admission{oldMaster: true, oldestMaster: true, uncertified: true}, "anybody", "warning: its token"},
		"an old master, a revoked node": {
			&admission{oldMaster: true, revoked: true, listed: true, uncertified: true}, "nobody", "may have been a node before",
		},
		"the oldest master, a node that lies": {&admission{oldMaster: true, oldestMaster: true, listed: true, uncertified: true}, "nobody", "--rejoin w1"},
		"an old master, a new machine":        {&admission{oldMaster: true, uncertified: true}, "anybody", "warning: its token is valid for any node's name"},
	} {
		if err := c.join(t); err != nil {
			fmt.Fprint(&c.said, err, exitcode.HintOf(err))
		}
		if said := c.said.String(); c.got != c.admits || !strings.Contains(said, c.says) || (said == "") != (c.says == "") {
			t.Errorf("%s: its token admits %q, want %q; %q, want %q", name, c.got, c.admits, said, c.says)
		}
	}
}

// Each mutant is joinWorker, told something else than what is so. It hands out more than the test above allows.
func TestTokenMutants(t *testing.T) {
	for name, m := range map[string]struct {
		is      admission
		mislead func(*admission)
	}{
		"the machine says whether it has joined": {admission{hasNode: true}, func(a *admission) { a.hasNode = a.role != plan.None }},
		"every worker is meant to rejoin":        {admission{hasNode: true}, func(a *admission) { a.rejoin = true }},
		"no node is revoked":                     {admission{revoked: true}, func(a *admission) { a.revoked = false }},
		"tokens have no name":                    {admission{uncertified: true}, func(a *admission) { a.oldMaster = true }},
		"every worker is new in the file": {
			admission{oldMaster: true, revoked: true, listed: true, uncertified: true}, func(a *admission) { a.listed = false },
		},
	} {
		right, mutant := m.is, m.is
		m.mislead(&mutant)
		_, _ = right.join(t), mutant.join(t)
		order := []string{"", "nobody", "w1", "anybody"}
		if slices.Index(order, mutant.got) <= slices.Index(order, right.got) {
			t.Errorf("%s: its token admits %q, and the right one %q", name, mutant.got, right.got)
		}
	}
}

// The mutant is the same worker, in a cluster that has not revoked it.
func TestApplyDoesNotLogInToARevokedWorker(t *testing.T) {
	for _, revoked := range []bool{true, false} {
		a := &admission{revoked: revoked}
		r := a.run(t)
		must.Do(t, r.takeFrom(t.Context(), "survey the masters", "survey the cluster"))
		if _, err := plan.Make(r.survey.found.Input); a.loggedIn == revoked || strings.Contains(fmt.Sprint(err), "w1: its node was revoked") != revoked {
			t.Errorf("revoked %v: logged in %v: %v", revoked, a.loggedIn, err)
		}
	}
}

func TestADryRunForeseesWhoMustRejoin(t *testing.T) {
	for name, c := range map[string]struct {
		*admission
		refused bool
	}{
		"a new machine":           {&admission{uncertified: true}, false},
		"a reinstalled machine":   {&admission{hasNode: true, uncertified: true}, true},
		"the same, with --rejoin": {&admission{hasNode: true, uncertified: true, rejoin: true}, false},
		"a node of kubeadm's":     {&admission{hasNode: true}, false},
		"a restore":               {&admission{hasNode: true, uncertified: true, restore: true}, false},
	} {
		r := c.run(t)
		must.Do(t, r.takeFrom(t.Context(), "survey the masters", "survey the cluster"))
		r.plan.Stages = []plan.Stage{{Tasks: []plan.Task{{Machine: "w1", Action: plan.JoinWorker}}}}
		foreseen, happens := r.checks.predictRejoins(), c.join(t)
		if (foreseen != nil) != c.refused || exitcode.HintOf(foreseen) != exitcode.HintOf(happens) {
			t.Errorf("%s: the dry run says %v, and the join %v", name, foreseen, happens)
		}
	}
}

func TestTheSurveyJudgesTheKubeletsCertificate(t *testing.T) {
	_, key, _ := ed25519.GenerateKey(nil)
	pair := func(lasts time.Duration) string {
		cert := &x509.Certificate{NotAfter: time.Now().Add(lasts)}
		der := must.Get(x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key))(t)
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})) +
			string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: key}))
	}
	for name, c := range map[string]struct {
		kubeconfig, pair string
		uncertified      bool
	}{
		"no kubeconfig":  {"", pair(time.Hour), true},
		"no certificate": {"client-certificate: pair.pem", "", true},
		"a valid one":    {"client-certificate: pair.pem", pair(time.Hour), false},
		"an expired one": {"client-certificate: pair.pem", pair(-time.Hour), true},
		"one elsewhere":  {"client-certificate-data: abc", pair(-time.Hour), false},
	} {
		args := append(shell("survey")[:4], "node_certificate", "kubelet.conf", "pair.pem")
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Dir = t.TempDir()
		for file, text := range map[string]string{"kubelet.conf": c.kubeconfig, "pair.pem": c.pair} {
			if text != "" && os.WriteFile(filepath.Join(cmd.Dir, file), []byte(text), 0o600) != nil {
				t.Fatal("cannot write", file)
			}
		}
		out, err := cmd.Output()
		f, err2 := parseSurvey(append(out, "end\n"...))
		sent := decode(strings.TrimPrefix(string(out), "node-certificate "))
		if err != nil || err2 != nil || f.Uncertified != c.uncertified || bytes.Contains(sent, []byte("KEY-")) {
			t.Errorf("%s: uncertified: %v, %v, %v: %s", name, f.Uncertified, err, err2, sent)
		}
	}
}

func TestAWorkerJoinsBeforeItsNetworkPlugin(t *testing.T) {
	for isOld, want := range map[bool]string{false: "registered, ready", true: "ready, ready"} {
		var joins []string
		host := hostFunc(func(c remote.Command) error {
			switch early := slices.Contains(c.Args, "--register-only"); {
			case early && isOld:
				return &remote.ExitError{Code: exitcode.Usage, Stderr: "flag provided but not defined: -register-only"}
			case early:
				joins = append(joins, "registered")
			default:
				joins = append(joins, "ready")
			}
			return nil
		})
		task := plan.Task{Machine: "w1", Action: plan.JoinWorker, BeforeNetwork: true}
		r := planned(configOn(clusterOf(t, oneMaster+"workers: [{name: w1, address: 10.0.0.21}]"), host), plan.Stage{Tasks: []plan.Task{task}})
		r.joins.roster.known, r.joins.directions.known = true, true
		r.joins.roster.value = must.Get(roster.Ask(t.Context(), admitted{&admission{hasNode: true}, true}, ""))(t)
		must.Do(t, r.stages.tasks.do(t.Context(), task))
		must.Do(t, r.joins.awaitWorkers(t.Context()))
		if got := strings.Join(joins, ", "); got != want {
			t.Errorf("with an old hactl: %t: the joins waited until the node was %s", isOld, got)
		}
	}
}
