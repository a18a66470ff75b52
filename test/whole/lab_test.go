//go:build lab

package whole

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// site is a cluster in a test. Its methods end the test if they fail.
type site struct {
	*Cluster
	t      *testing.T
	shared string // the directory that all hosts see as /shared
}

func (s site) in(t *testing.T) site {
	s.t = t
	return s
}

// step runs a subtest. It ends the test if that fails, since the next steps would wait in vain.
func (s site) step(name string, do func(site)) {
	if !s.t.Run(name, func(t *testing.T) { do(s.in(t)) }) {
		s.t.FailNow()
	}
}

func (s site) start() {
	s.t.Helper()
	s.ok(s.Bootstrap(s.t.Context(), s.Masters...))
	s.ok(s.Join(s.t.Context(), s.Workers...))
	s.await()
}

func (s site) await() {
	s.t.Helper()
	s.until("a ready cluster", func() error { return s.Ready(s.t.Context()) })
}

func (s site) host(name string) *hosts.Host {
	return must.Get(s.Named(name))(s.t)
}

func (s site) ok(err error) {
	s.t.Helper()
	must.Do(s.t, err)
}

// must returns a command's output without the space around it.
func (s site) must(out string, err error) string {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
	return strings.TrimSpace(out)
}

func (s site) kubectl(args ...string) string {
	s.t.Helper()
	return s.must(s.Kubectl(s.t.Context(), args...))
}

func (s site) hactl(host string, args ...string) string {
	s.t.Helper()
	return s.must(s.Hactl(s.t.Context(), host, args...))
}

// told runs hactl on a host, and logs all that it prints.
func (s site) told(host, args string) {
	s.t.Helper()
	s.t.Logf("%s: hactl %s\n%s", host, args, s.sh(host, hostcluster.Hactl+" "+args+" 2>&1"))
}

func (s site) sh(host, script string) string {
	s.t.Helper()
	return s.must(s.Exec(s.t.Context(), host, "bash", "-euc", script))
}

// on runs a script on the named hosts, concurrently.
func (s site) on(names []string, script string) {
	s.t.Helper()
	s.ok(s.Each(names, func(h *hosts.Host) error {
		_, err := h.Exec(s.t.Context(), "bash", "-euc", script)
		return err
	}))
}

// edit changes cluster.yaml on all masters with a script for sed, and applies it.
func (s site) edit(script string) {
	s.t.Helper()
	s.on(s.Masters, "sed -i '"+script+"' "+ConfigFile)
	s.ok(s.Bootstrap(s.t.Context(), s.Masters...))
}

// helped runs hactl, which must print the words and succeed. It runs the cure each time, and returns all that hactl printed.
func (s site) helped(host, args, words, cure string) string {
	s.t.Helper()
	return s.sh(host, fmt.Sprintf(`set -o pipefail; HACTL_IGNORE_PREFLIGHT=DiskFsync %s %s 2>&1 |
		{ seen=false; while read -r line; do echo "$line"; if [[ $line = *%q* ]]; then %s; seen=true; fi; done; $seen; }`, hostcluster.Hactl, args, words, cure))
}

// succeeds waits until a command succeeds on a host.
func (s site) succeeds(what, host string, argv ...string) {
	s.t.Helper()
	s.until(what, func() error {
		_, err := s.Exec(s.t.Context(), host, argv...)
		return err
	})
}

// prints waits until a script prints the words.
func (s site) prints(host, words, script string) {
	s.t.Helper()
	s.until(fmt.Sprintf("%q from %s", words, script), func() error {
		out, err := s.Exec(s.t.Context(), host, "bash", "-c", script)
		if err == nil && !strings.Contains(out, words) {
			err = errors.New(out)
		}
		return err
	})
}

// offer adds the images of more add-ons to the registry.
func (s site) offer(addons string) {
	s.t.Helper()
	all := must.Get(Images("{apiVersion: hactl/v1, kind: Cluster, name: prod, masters: [{name: m1, address: 10.0.0.11}], addons: {" + addons + "}}"))(s.t)
	s.ok(s.Registry.Push(s.t.Context(), all...))
}

// archive writes images to the shared directory, and returns the file's path on the hosts.
func (s site) archive(all ...images.Image) string {
	s.t.Helper()
	built := must.Get(images.Build(s.t.Context(), all...))(s.t)
	s.ok(images.WriteArchive(filepath.Join(s.shared, "images.tar"), built...))
	return "/shared/images.tar"
}

func (s site) apply(manifest string, args ...string) {
	s.t.Helper()
	s.ok(s.Apply(s.t.Context(), manifest, args...))
}

// until waits until f returns nil. It logs why a long wait lasts.
func (s site) until(what string, f func() error) {
	s.t.Helper()
	said := time.Now()
	testwait.For(s.t, what, Patience, func() error {
		err := f()
		if err != nil && time.Since(said) > 10*time.Second {
			said = time.Now()
			s.t.Logf("waiting for %s: %.300q", what, err)
		}
		return err
	})
}

// says waits until kubectl succeeds with these arguments and prints the words. It returns all that
// kubectl printed.
func (s site) says(words string, args ...string) (out string) {
	s.t.Helper()
	s.until(fmt.Sprintf("%q from kubectl %s", words, strings.Join(args, " ")), func() (err error) {
		if out, err = s.Kubectl(s.t.Context(), args...); err == nil && !strings.Contains(out, words) {
			err = errors.New(out)
		}
		return err
	})
	return strings.TrimSpace(out)
}

// namespace creates a namespace in which pods can be created. It is deleted when the test ends.
func (s site) namespace() string {
	s.t.Helper()
	name := "test-" + strings.ToLower(rand.Text()[:8])
	s.kubectl("create", "namespace", name)
	s.t.Cleanup(func() {
		if _, err := s.Kubectl(context.WithoutCancel(s.t.Context()), "delete", "namespace", name, "--wait=false"); err != nil {
			s.t.Error(err)
		}
	})
	s.says("default", "get", "-n", name, "serviceaccount", "default")
	return name
}
