//go:build lab

package whole

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
)

const guestbookDir = "../../examples/guestbook"

// guestbook follows examples/guestbook/README.md on the first master.
type guestbook struct {
	site
	readme string
}

// followGuestbook changes an application under load in the usual ways, while a master loses power.
func followGuestbook(s site) {
	end, g := s.observed(), newGuestbook(s)
	flows := g.watchFlows("m1")
	s.told("m1", "addon enable logging --yes") // it waits
	g.changeUnderLoad()
	g.observe()
	s.mastersAreObserved()
	end()
	g.cutPower("m3", flows)
	g.do("Remove")
	s.ok(s.PowerOn(s.t.Context(), "m3"))
}

// observe asks the README's queries.
func (g guestbook) observe() {
	queries := regexp.MustCompile("(?m)^\\| `-n hactl-.*?` \\| `(.*?)`").FindAllStringSubmatch(g.readme, -1)
	if len(queries) != 2 {
		g.t.Fatalf("the README has the queries %q", queries)
	}
	if line := g.logged(queries[0][1]); !strings.Contains(line["_msg"], "visitor") {
		g.t.Errorf("the log store has %v", line)
	}
	g.measured(queries[1][1] + " > 0")
}

// cutPower follows the README from the canary on.
func (g guestbook) cutPower(node string, flows func() map[string]netip.Addr) {
	t := g.t
	g.do("Canary")
	g.answers(`v1=\d+ v2=\d+`)
	if failures := g.failures(); len(failures) > 0 {
		t.Fatalf("requests failed while all machines were on: %v", failures)
	}

	stay := []string{
		"get", "pods", "-n", "guestbook", "--field-selector=spec.nodeName=" + node, "-l", "slot=blue,pod-template-hash",
		"-o", `go-template={{range .items}}{{if not .metadata.deletionTimestamp}}{{.metadata.name}} {{end}}{{end}}`,
	}
	before := g.kubectl(stay...)
	lost := netip.MustParsePrefix(g.kubectl("get", "node", node, "-o", "jsonpath={.spec.podCIDR}"))
	g.ok(g.PowerOff(t.Context(), node))
	g.says("traffic", "get", "node", node, "-o", "jsonpath={.spec.taints[*].value}")
	g.do("Blue/green")
	g.answers(strings.Repeat(`v2=\d+\nanswered `, 11) + `v2=\d+`) // longer than a request may take: all earlier ones have ended

	// The default level of node failover neither replaces nor deletes a pod.
	taints := g.kubectl("get", "node", node, "-o", "jsonpath={.spec.taints[*].value}")
	if now := g.kubectl(stay...); taints != "traffic" || now != before {
		t.Errorf("the lost node has the taints %s. Its pods were %s, and are %s", taints, before, now)
	}

	failures, pods := g.failures(), flows()
	for port, line := range failures {
		if !lost.Contains(pods[port]) {
			t.Errorf("a request to %v, which is not on the lost node, %s", pods[port], line)
		}
	}
	if len(failures) == 0 {
		t.Error("no request failed, so the lost node had no pod of the application")
	}
	t.Logf("%d requests failed; the others of %d were answered", len(failures), len(pods))
}

// newGuestbook imports the application's images on the nodes, and gives the first master its manifests.
func newGuestbook(s site) guestbook {
	ctx, first := s.t.Context(), s.Host(1)
	s.on(s.Masters, hostcluster.Hactl+" image import "+s.archive(images.Guestbook("1"), images.Guestbook("2")))
	manifests := must.Get(filepath.Glob(guestbookDir + "/*.yaml"))(s.t)
	for _, file := range manifests {
		s.ok(first.CopyTo(ctx, file, "/root/"+filepath.Base(file)))
	}
	readme := must.Get(os.ReadFile(guestbookDir + "/README.md"))(s.t)
	return guestbook{s, string(readme)}
}

// changeUnderLoad follows the README up to the quota.
func (g guestbook) changeUnderLoad() {
	g.do("Deploy")
	g.answers(`v1=\d+`)
	if nodes := g.kubectl("get", "pods", "-n", "guestbook", "-l", "app=store", "-o", "jsonpath={..nodeName}"); "node/"+nodes != g.kubectl("get", "nodes", "-l", "guestbook=store", "-o", "name") {
		g.t.Errorf("the store runs on %s, which does not have its label", nodes)
	}
	g.do("Rolling update")
	g.answers(`v2=\d+`)
	g.do("Rollback")
	g.answers(`v1=\d+`)
	if _, err := g.run("Quota"); !strings.Contains(fmt.Sprint(err), "exceeded quota") {
		g.t.Errorf("a pod beyond the quota: %v", err)
	}
}

// run runs the first block of a section.
func (g guestbook) run(heading string) (string, error) {
	g.t.Helper()
	block := regexp.MustCompile("(?s)\n## " + heading + "\n.*?```sh\n(.*?)```").FindStringSubmatch(g.readme)
	if block == nil {
		g.t.Fatalf("the README has no section %s", heading)
	}
	g.t.Log(heading)
	ctx, cancel := context.WithTimeout(g.t.Context(), Patience)
	defer cancel()
	return g.Exec(ctx, g.Masters[0], "bash", "-euc", "export KUBECONFIG="+adminConf+" PATH=$PATH:/opt/hactl/kube; cd /root\n"+block[1])
}

func (g guestbook) do(heading string) {
	g.t.Helper()
	g.must(g.run(heading))
}

// answers waits until the load's latest lines match.
func (g guestbook) answers(pattern string) {
	g.t.Helper()
	latest := regexp.MustCompile(`answered ` + pattern + `\n$`)
	g.until("answers from "+pattern, func() error {
		out, err := g.Kubectl(g.t.Context(), "logs", "-n", "guestbook", "load", "--tail=12")
		if err == nil && !latest.MatchString(out) {
			err = errors.New(out)
		}
		return err
	})
}

// failures returns the load's failed requests, by source port.
func (g guestbook) failures() map[string]string {
	all := map[string]string{}
	for _, m := range regexp.MustCompile(`failed port=(\d+) .*`).FindAllStringSubmatch(g.says("answered", "logs", "-n", "guestbook", "load"), -1) {
		all[m[1]] = m[0]
	}
	return all
}

// watchFlows records where the kernel of the load's node sends connections to port 80 of a Service. The
// function that it returns ends that, and gives the web pod for each source port of the load.
func (g guestbook) watchFlows(node string) func() map[string]netip.Addr {
	ctx, cancel := context.WithCancel(g.t.Context())
	g.t.Cleanup(cancel)
	cmd := must.Get(g.Command(ctx, node, "stdbuf", "-oL", "conntrack", "--event", "--event-mask=NEW", "--proto=tcp", "--orig-port-dst=80"))(g.t)
	var events bytes.Buffer
	cmd.Stdout = &events
	g.ok(cmd.Start())
	return func() map[string]netip.Addr {
		load := g.kubectl("get", "pod", "-n", "guestbook", "load", "-o", "jsonpath={.status.podIP}")
		cancel()
		_ = cmd.Wait() // it was killed
		pods := map[string]netip.Addr{}
		flow := regexp.MustCompile(`src=` + regexp.QuoteMeta(load) + ` dst=\S+ sport=(\d+) dport=80 \[UNREPLIED] src=(\S+) `)
		for _, m := range flow.FindAllStringSubmatch(events.String(), -1) {
			pods[m[1]] = netip.MustParseAddr(m[2])
		}
		return pods
	}
}
