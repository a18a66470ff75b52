//go:build lab

package kubeadm

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/testwait"
)

// diskReturns cuts the power of a master whose etcd has a disk of its own.
func (s *story) diskReturns(t *testing.T) {
	s.addons = "" // they restart, and m1 loses its routes
	must.Do(t, s.reboot(t.Context(), s.Host(1)))
	s.healthy(t)
	s.awaitWrite(t)
	s.onDisk(t, "hactl/etcd")
	s.hidden(t)
	s.everyAddressServes(t)
}

// onDisk expects the only log of a member in that directory of /var/lib, and on etcd's disk.
func (s *story) onDisk(t *testing.T, dir string) {
	t.Helper()
	for _, m := range s.Masters {
		s.sh(t, m, fmt.Sprintf(`set -x; test "$(find %s -name wal)" -ef /var/lib/%s/member/wal; test -d %[1]s/lost+found`, disk, dir))
	}
}

// hidden expects that the units which face the network cannot see etcd's data where the link leads.
func (s *story) hidden(t *testing.T) {
	t.Helper()
	for _, m := range s.Masters {
		s.sh(t, m, `set -x; for unit in hactl-lb kube-apiserver; do
	root=/proc/$(systemctl show -P MainPID $unit)/root; test -d $root/etc; test ! -e $root$(realpath /var/lib/hactl/etcd/member)
done`)
	}
}

// proxied expects kubeadm's proxy in the environment of hactl's API servers.
func (s *story) proxied(t *testing.T) {
	t.Helper()
	for _, m := range s.Masters {
		env := s.sh(t, m, "tr '\\0' ' ' </proc/$(systemctl show -P MainPID kube-apiserver)/environ")
		if !strings.Contains(env, "HTTPS_PROXY="+proxyURL+" ") || !strings.Contains(env, "10.245.0.0/16") {
			t.Errorf("the API server of %s has %s", m, env)
		}
	}
}

// What the visitor asks for.
const (
	appURL = "http://app:8080/"
	apiURL = "https://kubernetes.default.svc/api"
)

// startVisitor starts a pod that uses a Service and the API, both by name.
func (s *story) startVisitor(t *testing.T) {
	s.kubectl(t, "rollout", "status", "-n", "kube-system", "daemonset/kube-proxy", "--timeout=2m")
	s.kubectl(t, "rollout", "status", "-n", "kube-system", "deployment/coredns", "--timeout=2m")
	s.kubectl(t, "expose", "deployment/app", "--port=8080")
	s.kubectl(t, "run", "visitor", "--image="+node.ImageName, "--", "visit", appURL, apiURL)
	s.kubectl(t, "wait", "pod/visitor", "--for=condition=Ready", "--timeout=2m")
	s.reaches(t, appURL)
	s.reaches(t, apiURL)
	s.visits, s.addons = s.logs(t, "visitor"), s.addonContainers(t)
}

func (s *story) addonContainers(t *testing.T) string {
	return s.kubectl(t, "get", "pods", "-n", "kube-system", "-l", "k8s-app", "-o", "jsonpath={.items[*].status.containerStatuses[*]['containerID','restartCount']}")
}

func (s *story) reaches(t *testing.T, url string) {
	t.Helper()
	testwait.For(t, url, 2*time.Minute, func() error {
		_, err := s.tryKubectl(t, "exec", "visitor", "--", "/podwork", "get", url)
		return err
	})
}

// visited checks what the visitor has noticed since the last time. Only a new Service shows that kube-proxy
// and CoreDNS still follow the API.
func (s *story) visited(t *testing.T) {
	name := fmt.Sprint("app", s.scaled)
	s.kubectl(t, "expose", "deployment/app", "--port=8080", "--name="+name)
	s.reaches(t, "http://"+name+":8080/")
	s.reaches(t, apiURL)
	all := s.logs(t, "visitor")
	recent, same := strings.CutPrefix(all, s.visits)
	s.visits = all
	if !same {
		t.Error("the visitor has restarted")
	}
	limits := map[string]int{appURL: 0}
	if len(s.Masters) > 1 { // a single one is down for a while
		limits[apiURL] = 3 // a connection to an API server that is just stopping may fail
	}
	for url, allowed := range limits {
		var failures []error
		var ok, inARow, most int
		for line := range strings.Lines(recent) {
			if line == url+" ok\n" {
				ok, inARow = ok+1, 0
			} else if strings.HasPrefix(line, url) {
				failures, inARow = append(failures, errors.New(strings.TrimSpace(line))), inARow+1
				most = max(most, inARow)
			}
		}
		t.Logf("a pod's requests for %s: %d succeeded, %d failed: %.1500v", url, ok, len(failures), errors.Join(failures...))
		if ok == 0 || most > allowed {
			t.Errorf("%s: %d requests succeeded, and %d failed in a row", url, ok, most)
		}
	}
	if got := s.addonContainers(t); got != s.addons {
		t.Errorf("the containers of kube-proxy and CoreDNS are %s, and were %s", got, s.addons)
	}
}
