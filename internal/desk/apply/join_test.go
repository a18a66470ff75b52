package apply

import (
	"context"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/kube/revoke"
)

// admission is a master m1 and a worker w1, which is about to be joined.
type admission struct {
	hasNode, revoked bool      // what the cluster says about w1
	silent           bool      // it says nothing
	oldMaster        bool      // its hactl has no --node
	role             plan.Role // what w1 says about itself
	uncertified      bool      // w1 has no valid certificate
	interrupted      bool      // the user ends the run during the join
	rejoin, restore  bool      // what the user says

	ca       []byte
	valid    map[string]string // by token ID: whom it admits
	made     int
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
	case has("survey"):
		fmt.Fprintln(c.Stdout, "systemd\nend")
	case has("objects") && a.silent:
		return &remote.ExitError{Code: 1, Stderr: "connection refused"}
	case has("objects"):
		fmt.Fprintf(c.Stdout, "node/w10\n%s/%s\n", policies, revoke.PolicyName("w10"))
		if a.hasNode {
			fmt.Fprintln(c.Stdout, "node/w1")
		}
		if a.revoked {
			fmt.Fprintln(c.Stdout, policies+"/"+revoke.PolicyName("w1"))
		}
	case has("--node") && a.oldMaster:
		return &remote.ExitError{Code: exitcode.Usage, Stderr: "unknown flag --node"}
	case has("create"):
		a.made++
		id := fmt.Sprintf("id%04d", a.made)
		if a.valid[id] = "anybody"; has("--node") {
			a.valid[id] = c.Args[len(c.Args)-1]
		}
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
		if a.got == "nobody" && a.uncertified {
			return &remote.ExitError{Code: exitcode.Refused, Stderr: "the cluster does not take the token: it expired or was revoked"}
		}
	}
	return nil
}

func (a *admission) run(t *testing.T) *run {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	a.ca, a.valid = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), map[string]string{}
	cfg := Config{Desired: plan.Desired{Cluster: clusterOf(t, oneMaster+"workers: [{name: w1, address: 10.0.0.21}]")}, Parallel: 1, Host: func(m config.Machine) Host { return admitted{a, m.Master} }}
	if a.rejoin {
		cfg.Rejoin = []string{"w1"}
	}
	if a.restore {
		cfg.Backup = &plan.Backup{}
	}
	r := running(cfg, "")
	r.input.Machines["w1"], r.copies = plan.Facts{Role: a.role}, map[string][]string{}
	return r
}

func (a *admission) join(t *testing.T) error {
	r := a.run(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	a.cancel = cancel
	err := r.joinWorker(ctx, machine{r.machines["w1"].host, &a.said}, "w1")
	if len(a.valid) > 0 {
		t.Errorf("these tokens are left: %v", a.valid)
	}
	return err
}

func TestTheClusterDecidesWhoGetsAToken(t *testing.T) {
	for name, c := range map[string]struct {
		*admission
		admits, says string
	}{
		"a new machine":                  {&admission{}, "w1", ""},
		"a node that was deleted":        {&admission{role: plan.Worker}, "w1", ""},
		"a node that calls itself ill":   {&admission{hasNode: true, role: plan.Worker}, "nobody", ""},
		"a node that calls itself empty": {&admission{hasNode: true, uncertified: true}, "nobody", "--rejoin w1"},
		"a reinstalled machine":          {&admission{hasNode: true, uncertified: true, rejoin: true}, "w1", ""},
		"a node in a restore":            {&admission{hasNode: true, role: plan.Worker, restore: true}, "nobody", ""},
		"an empty machine in a restore":  {&admission{hasNode: true, uncertified: true, restore: true}, "w1", ""},
		"a revoked node":                 {&admission{revoked: true, role: plan.Worker}, "", "was revoked"},
		"a revoked node, by all means":   {&admission{revoked: true, rejoin: true, restore: true, oldMaster: true}, "", "was revoked"},
		"no answer":                      {&admission{silent: true, uncertified: true}, "nobody", "ask m1 about the cluster's nodes"},
		"no answer, and a node":          {&admission{silent: true, role: plan.Worker}, "nobody", ""},
		"Ctrl-C during the join":         {&admission{interrupted: true}, "w1", ""},
		"an old master, and a node":      {&admission{oldMaster: true, hasNode: true, role: plan.Worker}, "nobody", ""},
		"an old master, a new machine":   {&admission{oldMaster: true}, "anybody", "warning: its token is valid for any node's name"},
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
		"tokens have no name":                    {admission{}, func(a *admission) { a.oldMaster = true }},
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

func TestApplyDoesNotLogInToARevokedWorker(t *testing.T) {
	for _, revoked := range []bool{true, false} {
		a := &admission{revoked: revoked}
		r := a.run(t)
		all := r.Cluster.Machines()
		if err := r.look(t.Context(), all[:1], all[1:]); err != nil {
			t.Fatal(err)
		}
		if _, err := plan.Make(r.input); a.loggedIn == revoked || strings.Contains(fmt.Sprint(err), "w1: its node was revoked") != revoked {
			t.Errorf("revoked %v: logged in %v: %v", revoked, a.loggedIn, err)
		}
	}
}

func TestObjectsFindsAKubectl(t *testing.T) {
	m := fakePrograms(t, map[string]string{"kubectl": `echo "$*"`})
	if out, err := m.call(t.Context(), nil, "objects", "/missing/kubectl", "nodes"); err != nil || !strings.Contains(string(out), "get nodes -o name") {
		t.Errorf("%s, %v", out, err)
	}
}
