//go:build e2e && upgrade

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/test/compat"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
)

// TestUpgrade starts a cluster with the programs of each release, and replaces them while
// clients read and write. Everything must still exist and have the same meaning.
func TestUpgrade(t *testing.T) {
	for _, r := range programs.Releases() {
		t.Run("from the "+r.Name+" release", func(t *testing.T) { upgradeFrom(t, r) })
	}
}

// transientField matches the fields that depend on what has happened, or on how busy the machine is. The tests of cmd/hactl cover them.
var transientField = regexp.MustCompile(` watchdogs\[]\.(decisions\[]\.|sick|units\[]\.action\.detail)`)

func upgradeFrom(t *testing.T, release programs.Release) {
	old, bin := must.Get(release.Programs(t.Context()))(t), t.TempDir()
	c := newCluster(t, "127.0.31.0")
	today := c.Bin
	c.Bin = bin
	must.Do(t, os.Symlink(filepath.Join(today, "kube"), filepath.Join(bin, "kube")))
	install(t, old, bin)
	c.up(t)
	c.waitHealthy(t)
	fields, metrics := c.fields(t), c.metrics(t)
	if release == programs.Releases()[0] {
		areRecorded(t, fields)
	}
	must.Get(c.ask(t, admin, "", "create", "secret", "generic", "old", "--from-literal=word=kept"))(t)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var wg sync.WaitGroup
	watch := &singletonWatch{}
	wg.Go(func() { watch.run(ctx, c.Dir) })
	streams := c.startLoad(t, ctx, &wg)
	var faults []fault
	do := func(what string, args ...string) {
		f := fault{what: what, at: time.Now(), graceful: true}
		c.must(t, args...)
		f.by = time.Now()
		faults = append(faults, f)
	}
	install(t, today, bin)
	for i, m := range c.masters(t) {
		do("stop "+m, "dev", "stop", m)
		c.waitServedWithout(t, m)
		if i == 0 {
			do("start "+m, "dev", "start", m) // with the files that the release wrote
		} else {
			do("up with "+m, "dev", "up")
		}
		c.waitHealthy(t)
	}
	stop()
	wg.Wait()
	c.judge(t, streams, faults)
	for _, f := range watch.faults {
		t.Error(f)
	}
	for _, s := range streams {
		s.checkWrites(t)
	}
	c.must(t, "dev", "kill", "front-door", "hactl-lb") // the only one that has to be restarted to use today's program
	c.waitHealthy(t)
	c.oldSecret(t)

	t.Run("JSON and metrics", func(t *testing.T) {
		testwait.For(t, "all that the release told", time.Minute, func() error {
			var lost []string
			today := c.metrics(t)
			for _, m := range metrics {
				if !slices.Contains(today, m) {
					lost = append(lost, "no metric "+m)
				}
			}
			for command, now := range c.fields(t) {
				for _, l := range fields[command].Lost(now) {
					if !transientField.MatchString(l) {
						lost = append(lost, command+": "+l)
					}
				}
			}
			if len(lost) > 0 {
				return errors.New(strings.Join(lost, "\n"))
			}
			return nil
		})
	})
	t.Run("every file and key is in the table", func(t *testing.T) { c.tableIsWhole(t) })
	t.Run("from a stop, and back", func(t *testing.T) {
		c.must(t, "dev", "down")
		install(t, old, bin)
		c.must(t, "dev", "up")
		c.waitHealthy(t)
		c.oldSecret(t)
		c.must(t, "dev", "down")
		install(t, today, bin)
		c.must(t, "dev", "up")
		c.waitHealthy(t)
		c.oldSecret(t)
	})
}

// areRecorded checks that test/compat's record has all fields that the first release printed.
func areRecorded(t *testing.T, fields map[string]compat.Fields) {
	record := compat.RecordedFields()
	record["hactl dev status"] = record["hactl status"] // the same report
	for command, f := range fields {
		for _, lost := range f.Lost(record[command]) {
			t.Errorf("the record of %s: %s", command, lost)
		}
	}
}

// install replaces the programs of a cluster like a package. Running processes continue.
func install(t *testing.T, from, to string) {
	t.Helper()
	for _, name := range []string{"hactl", "podmaster"} {
		data := must.Get(os.ReadFile(filepath.Join(from, name)))(t)
		fresh := filepath.Join(to, "."+name)
		must.Do(t, errors.Join(os.WriteFile(fresh, data, 0o755), os.Rename(fresh, filepath.Join(to, name))))
	}
}

func (c *cluster) oldSecret(t *testing.T) {
	t.Helper()
	testwait.For(t, "the Secret that the release wrote", time.Minute, func() error {
		word, err := c.ask(t, admin, "", "get", "secret", "old", "-o", "go-template={{.data.word | base64decode}}")
		if err == nil && word != "kept" {
			t.Fatalf("the Secret says %q", word)
		}
		return err
	})
}

// fields returns the fields of all JSON that a healthy cluster prints.
func (c *cluster) fields(t *testing.T) map[string]compat.Fields {
	t.Helper()
	root := c.root("m1")
	wrong := filepath.Join(t.TempDir(), "wrong.yaml")
	must.Do(t, os.WriteFile(wrong, []byte("apiVersion: hactl/v1alpha1\nkind: Cluster\nnonsense: 1\n"), 0o644))
	all := map[string]compat.Fields{}
	for command, more := range map[string][]string{
		"cert ls":            {"--root", root},
		"config validate":    {wrong},
		"dev status":         nil,
		"etcd alarm list":    {"--root", root},
		"etcd member list":   {"--root", root},
		"etcd snapshot save": {"--root", root, filepath.Join(t.TempDir(), "snapshot.db")},
		"events":             {"--root", root},
		"lb status":          {"--root", root},
		"preflight":          {"--root", root, "--name", "m1"},
		"singleton ls":       {"--root", root},
		"status":             {"--root", root},
		"token ls":           {"--root", root},
		"watchdog status":    {"--root", root},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		r := c.run(ctx, append(append(strings.Fields(command), "-o", "json"), more...)...)
		cancel()
		f, err := compat.FieldsOf(r.stdout)
		if err != nil {
			t.Fatalf("%v: %v", err, r)
		}
		all["hactl "+command] = f
	}
	return all
}

// metrics returns hactl's own metrics from every daemon of the first master.
func (c *cluster) metrics(t *testing.T) []string {
	t.Helper()
	var pages strings.Builder
	for _, port := range []int{2381, 9445, 9446, 9450} {
		resp := must.Get(http.Get(fmt.Sprintf("http://%s:%d/metrics", c.first(), port)))(t)
		_, err := io.Copy(&pages, resp.Body)
		_ = resp.Body.Close()
		must.Do(t, err)
	}
	return compat.Metrics(pages.String(), "hactl_", "podmaster_")
}

// tableIsWhole checks that the tables in docs/reference/state-files.md contain each file of a master, and
// each of hactl's keys in etcd.
func (c *cluster) tableIsWhole(t *testing.T) {
	doc := must.Get(os.ReadFile(filepath.Join(repo(t), "docs/reference/state-files.md")))(t)
	var known []*regexp.Regexp
	for line := range strings.Lines(string(doc)) {
		if cells := strings.Split(line, "|"); len(cells) > 2 {
			for _, m := range regexp.MustCompile("`(/[^`]+)`").FindAllStringSubmatch(cells[1], -1) {
				pattern := strings.NewReplacer("…", ".*", "NAME", "[^/]+").Replace(regexp.QuoteMeta(m[1]))
				known = append(known, regexp.MustCompile("^"+pattern+"$"))
			}
		}
	}
	look := func(what string) {
		if !slices.ContainsFunc(known, func(k *regexp.Regexp) bool { return k.MatchString(what) }) {
			t.Errorf("docs/reference/state-files.md does not know %s", what)
		}
	}
	root := c.root("m1")
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			look(strings.TrimPrefix(path, root))
		}
		return nil // it was temporary
	})
	must.Do(t, err)
	resp := must.Get(c.etcd(t).Get(t.Context(), "/hactl/", clientv3.WithPrefix(), clientv3.WithKeysOnly()))(t)
	if len(resp.Kvs) < 5 {
		t.Errorf("only %d keys of hactl's in etcd", len(resp.Kvs))
	}
	for _, kv := range resp.Kvs {
		look(string(kv.Key))
	}
}
