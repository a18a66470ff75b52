//go:build lab

package packages

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/postgres"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

// database is the README's cluster with docs/postgres.md, and a client.
type database struct {
	*journey
	client   postgres.Client
	backedUp string // the primary's node in the backup
}

// TestADatabaseLosesNoCommit puts CloudNativePG through all that hactl promises to survive. Nobody helps it.
func TestADatabaseLosesNoCommit(t *testing.T) {
	now, next := allPackages(t), packages(t, nextRelease(t), "hactl")
	output(t, now, nil, "sh", "-c", `cp hactl-kube_*.deb hactl-node_*.deb "$0"`, next)
	j, s := setOutWith(t, now, hosts.Config{Binds: []hosts.Bind{{Source: next, Target: "/srv/next"}}})
	d := newDatabase(j, s)
	if !s.walk([]step{{"the README's file", j.readme}, {"the hosts' keys", site.trust}, {"a database", d.create}}) {
		return
	}
	defer d.commit(t.Context())()
	s.walk([]step{
		{"a backup", d.backUp},
		{"all machines reboot in turn", d.survives(func(s site) { s.must("desk", atDesk("hactl reboot --all --yes")) })},
		{"a power cut", d.survives(d.powerCut)},
		{"a restore to before a failover", d.restore},
		{"a switchover to the operator's machine", d.survives(d.joinOperator)},
		{"a power cut that also hits the operator", d.survives(d.powerCut)},
		{"a break of 5 s", d.survives(d.breakFor(5 * time.Second))},
		{"a break of 15 s", d.survives(d.breakFor(15 * time.Second))},
		{"a break of 60 s", d.survives(d.breakFor(time.Minute))},
		{"an undelete", d.survives(func(s site) {
			s.must("desk", atDesk("kubectl delete namespace db --timeout=10m; hactl undelete --yes namespace/db"))
		})},
		{"an upgrade", d.survives(func(s site) {
			s.must("desk", atDesk("ln -sfn /srv/next dist; "+applyAll+"--canary 1s"))
			s.on(j.masters, "hactl version | grep -q v99.0.0")
		})},
		{"a lost row would be noticed", func(s site) {
			s.ok(d.client.DeleteOne(s.t.Context()))
			if lost, _, err := d.client.Lost(s.t.Context()); lost != 1 || err != nil {
				s.t.Errorf("%d rows are lost: %v", lost, err)
			}
		}},
	})
}

// newDatabase logs what the database's pods have said, if the test fails.
func newDatabase(j *journey, s site) *database {
	s.t.Cleanup(func() {
		if s.t.Failed() {
			s.t.Log(s.Host(1).Exec(context.WithoutCancel(s.t.Context()), "sh", "-c", whole.LogsScript(kubectl, "db", "cnpg-system")))
		}
	})
	return &database{journey: j}
}

// commit runs the client until stop is called.
func (d *database) commit(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var client sync.WaitGroup
	client.Go(func() { d.client.Run(ctx) })
	return func() { cancel(); client.Wait() }
}

// create follows the page, without its download.
func (d *database) create(s site) {
	const page = "docs/postgres.md"
	s.ok(images.OpenRegistry(s.Lab).Push(s.t.Context(), images.Postgres()...))
	files := must.Get(postgres.Files(s.t.Context()))(s.t)
	s.must("desk", "mkdir -p /root/examples/postgres")
	for name, text := range files {
		s.write(s.named("desk"), "/root/examples/postgres/"+name, []byte(text), 0o644)
	}
	entries := regexp.MustCompile(`(?m)^   (  (cnpg|db): .*\n)`).FindAllStringSubmatch(readFile(s.t, page), -1)
	s.must("desk", atDesk(commands(block(s.t, page, "kustomize"))[1]+"\ncat >>cluster.yaml <<'END'\n"+entries[0][1]+entries[1][1]+"END\n"+d.manual.apply))
	if state := s.must("m1", kubectlWith(postgres.State)); state != postgres.Healthy {
		s.t.Errorf("hactl apply has ended with %q", state)
	}
	s.must("m1", apply(postgres.Door))
	d.client.Dial, d.client.Password = s.DialContext, s.must("m1", kubectlWith(postgres.Password))
	for _, h := range d.masters {
		d.client.Nodes = append(d.client.Nodes, h.Address())
	}
}

func kubectlWith(args []string) string { return kubectl + "'" + strings.Join(args, "' '") + "'" }

// survives returns a step after which all instances work again, and no acknowledged row is lost.
func (d *database) survives(fault func(site)) func(site) {
	return func(s site) {
		d.resumes(s, time.Now())
		began := time.Now()
		fault(s)
		s.healthy("m1")
		s.says("m1", kubectlWith(postgres.State), postgres.Healthy)
		d.resumes(s, time.Now())
		pause, _ := d.client.Pause(began)
		lost, all, err := d.client.Lost(s.t.Context())
		s.ok(err)
		s.t.Logf("measure: commits pause for %.1fs", pause.Seconds())
		if lost > 0 {
			s.t.Fatalf("%d of %d acknowledged rows are lost", lost, all)
		}
	}
}

func (d *database) resumes(s site, since time.Time) {
	testwait.For(s.t, "commits", patience, func() error {
		_, err := d.client.Pause(since)
		return err
	})
}

func (s site) operatorNode() string {
	pod, _, _ := strings.Cut(s.must("m1", kubectlWith(postgres.OperatorLeader)), "_")
	return s.must("m1", kubectl+"-n cnpg-system get pod "+pod+" -o jsonpath={.spec.nodeName}")
}

// joinOperator promotes the instance beside the active operator, as kubectl cnpg promote does.
func (d *database) joinOperator(s site) {
	node := s.operatorNode()
	pod := s.must("m1", kubectl+"-n db get pods -l cnpg.io/podRole=instance -o jsonpath={.items[0].metadata.name} --field-selector spec.nodeName="+node)
	s.must("m1", kubectl+fmt.Sprintf(`-n db patch clusters.postgresql.cnpg.io db --subresource status --type merge -p '{"status": {"targetPrimary": %q, "phase": "Switchover in progress"}}'`, pod))
	s.says("m1", kubectlWith(postgres.PrimaryNode), node)
}

// cutOffPrimary returns the primary's machine, which nothing reaches any more.
func (d *database) cutOffPrimary(s site) *hosts.Host {
	h := s.named(s.must("m1", kubectlWith(postgres.PrimaryNode)))[0]
	s.t.Logf("the primary is on %s, and the active operator on %s", h.Name(), s.operatorNode())
	s.ok(s.Isolate(s.t.Context(), h.Name(), true))
	return h
}

func (d *database) powerCut(s site) {
	h, _ := d.failOver(s)
	s.bringBack(h)
}

// failOver cuts the primary's power, and waits for commits. It also shows that the operator has not waited for Kubernetes:
// hactl has marked the old primary.
func (d *database) failOver(s site) (h, other *hosts.Host) {
	h = d.cutOffPrimary(s)
	s.ok(h.PowerOff(s.t.Context()))
	other = d.masters[0]
	if other == h {
		other = d.masters[1]
	}
	s.says(other.Name(), kubectl+"-n db get pods -o yaml --field-selector spec.nodeName="+h.Name(), "reason: NodeSilent")
	d.resumes(s, time.Now())
	return h, other
}

func (s site) bringBack(h *hosts.Host) {
	s.ok(s.Heal(s.t.Context()))
	s.ok(h.PowerOn(s.t.Context()))
}

func (d *database) breakFor(lasts time.Duration) func(site) {
	return func(s site) {
		d.cutOffPrimary(s)
		sleep.For(s.t.Context(), lasts)
		s.ok(s.Heal(s.t.Context()))
	}
}

func (d *database) backUp(s site) {
	d.backedUp = s.must("m1", kubectlWith(postgres.PrimaryNode))
	s.must("desk", atDesk("hactl backup save prod.age; umask 077; hactl backup key >recovery.key"))
}

// restore takes a backup that names another primary, and pods that the reboots have replaced.
func (d *database) restore(s site) {
	if s.must("m1", kubectlWith(postgres.PrimaryNode)) == d.backedUp {
		d.survives(d.powerCut)(s)
	}
	const pods = kubectl + "-n db get pods -l cnpg.io/podRole=instance -o jsonpath={.items[*].metadata.uid}"
	running := s.must("m1", pods)
	d.survives(func(s site) {
		if out := s.must("desk", atDesk(applyAll+"--yes --restore prod.age --identity recovery.key")); !strings.Contains(out, "the status of Cluster db/db stays") {
			s.t.Errorf("it does not say what it has kept:\n%s", out)
		}
	})(s)
	if now := s.must("m1", pods); now != running {
		s.t.Errorf("the pods were %s, and are %s", running, now)
	}
}
