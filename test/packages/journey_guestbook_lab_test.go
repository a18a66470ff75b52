//go:build lab

package packages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const (
	ingressAddress = "10.245.1.50"
	lastingEntry   = "I was here before the disaster"
	inGuestbook    = kubectl + "-n guestbook "
)

// inLab replaces the manual's addresses for Services by free ones in the lab's network.
var inLab = strings.NewReplacer("10.0.0.50", ingressAddress, "10.0.0.60", "10.245.1.60").Replace

// guestbookLines returns what docs/applications.md adds to the README's add-ons.
func guestbookLines(s site) (lines string) {
	for _, m := range regexp.MustCompile(`(?m)^   (  (loadBalancer|guestbook): \{.*\n)`).FindAllStringSubmatch(readFile(s.t, "docs/applications.md"), -1) {
		lines += inLab(m[1])
	}
	return lines
}

// addGuestbook prepares the manual's next hactl apply. From then on, the desk is its own jump host.
func (j *journey) addGuestbook(s site) {
	login := strings.Replace(regexp.MustCompile(`(?m)^ssh: .*\n`).FindString(j.manual.file), "bastion.example.com", s.Host(5).Address().String(), 1)
	s.must("desk", atDesk("cat >>cluster.yaml <<'END'\n"+guestbookLines(s)+login+"END\n"))
	j.manual.apply = j.manual.applyGuestbook

	built := must.Get(images.Build(s.t.Context(), images.Guestbook("1")))(s.t)
	archive := filepath.Join(s.t.TempDir(), "guestbook.tar")
	s.ok(images.WriteArchive(archive, built...))
	s.must("desk", "mkdir -p /root/examples/guestbook")
	s.ok(s.named("desk")[0].CopyTo(s.t.Context(), archive, "/root/examples/guestbook/guestbook.tar"))
	s.must("desk", "gzip /root/examples/guestbook/guestbook.tar")
	s.write(s.named("desk"), "/root/examples/guestbook/addon.yaml", []byte(readFile(s.t, "examples/guestbook/addon.yaml")), 0o644)
}

// leaveOutLoadBalancer does what the manual says for a cloud, so the ingress stays on the machines' port 80.
func (j *journey) leaveOutLoadBalancer(s site) {
	s.must("desk", atDesk("sed -i '/^  loadBalancer: /d' cluster.yaml"))
	j.manual.open = strings.Replace(j.manual.open, "10.0.0.50", j.masters[0].Address().String(), 1)
}

// shows waits until the desk, which is outside the cluster, gets a page with the text.
func (j *journey) shows(s site, text string) {
	s.t.Helper()
	s.says("desk", inLab(j.manual.open)+" -sS -m 5", text)
}

// sign adds an entry.
func (j *journey) sign(s site, text string) {
	s.t.Helper()
	s.prints("desk", fmt.Sprintf("%s -sS -m 15 --data-urlencode %q", inLab(j.manual.open), "text="+text), text)
}

// volume returns the node and the directory of the guestbook's entries.
func (j *journey) volume(s site) (node, dir string) {
	name := s.must("m1", inGuestbook+"get persistentvolumeclaim store -o jsonpath={.spec.volumeName}")
	node, dir, _ = strings.Cut(s.must("m1", kubectl+"get persistentvolume "+name+" -o 'jsonpath={..values[0]} {.spec.local.path}'"), " ")
	return node, dir
}

// The page answers as soon as hactl apply has ended.
func (j *journey) guestbook(s site) {
	s.must("desk", atDesk(j.manual.apply))
	s.must("desk", inLab(j.manual.open)+" -sS -m 60 | grep '<h1>Guestbook'")
	j.sign(s, lastingEntry)
	node, dir := j.volume(s)
	s.must(node, "grep -x '"+lastingEntry+"' "+dir+"/entries")
	s.ok(images.OpenRegistry(s.Lab).Push(s.t.Context(), images.Guestbook("1"))) // the command for a restore imports nothing
}

func (j *journey) guestbookIsBack(s site) {
	s.saysVolumeRestored(j.restored)
	j.shows(s, lastingEntry)
}

// announcer returns the master that answers for the ingress' address.
func (j *journey) announcer(s site) (found *hosts.Host) {
	testwait.For(s.t, "a master that announces the address", patience, func() error {
		name, err := s.sh("m1", kubectl+"-n metallb-system get servicel2statuses -o 'jsonpath={.items[*].status.node}'")
		i := slices.IndexFunc(j.masters, func(h *hosts.Host) bool { return h.Name() == name })
		if i < 0 {
			return errors.Join(err, errors.New(name))
		}
		found = j.masters[i]
		return nil
	})
	return found
}

// visitDuring opens the guestbook from the desk ten times a second, each time on a new connection, from before
// a machine loses power until Kubernetes has given up its pods. It prints for how long visits have failed.
func (j *journey) visitDuring(s site, lost, other *hosts.Host) {
	dial := must.Get(s.named("desk")[0].Dialer(s.t.Context(), 1))(s.t)
	client := http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return dial(ctx, network, ingressAddress+":80")
		},
	}}
	var (
		mu                        sync.Mutex
		cut, lastFailed, answered time.Time     // a failed visit counts from its start
		silence                   time.Duration // the longest between two answers
		inARow, failed, visits    int
		visitors                  sync.WaitGroup
	)
	visit := func() {
		began := time.Now()
		resp, err := client.Get("http://guestbook.example.com/healthz") // the volume may be on that machine
		ok := err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
		mu.Lock()
		defer mu.Unlock()
		if visits++; ok {
			silence, answered, inARow = max(silence, time.Since(cmp.Or(answered, began))), time.Now(), inARow+1
		} else if inARow, failed = 0, failed+1; began.After(lastFailed) {
			lastFailed = began
		}
	}
	await := func(successes int) {
		testwait.For(s.t, "the guestbook to answer every visitor", patience, func() error {
			mu.Lock()
			defer mu.Unlock()
			if inARow < successes {
				return fmt.Errorf("%d of %d visits have failed", failed, visits)
			}
			return nil
		})
	}
	func() {
		ctx, stop := context.WithCancel(s.t.Context())
		defer visitors.Wait()
		defer stop()
		visitors.Go(func() {
			for sleep.For(ctx, 100*time.Millisecond) {
				visitors.Go(visit)
			}
		})
		await(5)
		cut = time.Now()
		s.ok(lost.PowerOff(ctx))
		serving := `get endpointslices -A -o 'jsonpath={range .items[*].endpoints[?(@.conditions.ready==true)]}{.nodeName}/{.targetRef.namespace} {end}'`
		s.says(other.Name(), fmt.Sprintf(`all=$(%s%s) && ! grep -E '%s/(guestbook|traefik)' <<<"$all" && echo gone`, kubectl, serving, lost.Name()), "gone")
		await(30)
	}()
	s.t.Logf("measure: the machine that announces the address loses power: visits fail for %.1fs (goal: 5s), and none is answered for %.1fs; %d of %d got no page within 3s",
		max(0, lastFailed.Sub(cut).Seconds()), silence.Seconds(), failed, visits)
}
