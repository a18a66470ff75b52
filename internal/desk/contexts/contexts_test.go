package contexts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

func home(t *testing.T) func(string) string {
	dir := t.TempDir()
	return func(name string) string { return map[string]string{"HOME": dir}[name] }
}

func clusterFile(t *testing.T, address, ssh string) string {
	return must.WriteFile(t, filepath.Join(t.TempDir(), "cluster.yaml"),
		fmt.Sprintf("apiVersion: hactl/v1\nkind: Cluster\nname: prod\nssh: {%s}\nmasters: [{name: m1, address: %s}]\n", ssh, address))
}

func resolve(env func(string) string, name string) (*config.Cluster, error) {
	c, err := Get(env, name)
	if err != nil {
		return nil, err
	}
	return c.Cluster()
}

func TestOnlyUseChangesTheCurrentContext(t *testing.T) {
	env, a, b := home(t), clusterFile(t, "192.0.2.1", ""), clusterFile(t, "192.0.2.2", "")
	current := func(want string) {
		t.Helper()
		if c, err := Get(env, ""); c.Name != want || errors.Is(err, ErrNone) != (want == "") {
			t.Fatalf("the current context is %q (%v), want %q", c.Name, err, want)
		}
	}
	current("")
	for i, k := range [][2]string{{"a", a}, {"b", b}, {"b", b}} {
		before, _ := os.Stat(Path(env)) // a change replaces the file
		err := Add(env, k[0], k[1], false)
		if after, _ := os.Stat(Path(env)); err != nil || os.SameFile(before, after) != (i == 2) {
			t.Fatalf("%d: unchanged %v, %v", i, os.SameFile(before, after), err)
		}
		current("a")
	}
	if err := Use(env, "c"); exitcode.Of(err) != exitcode.Usage {
		t.Errorf("use c: %v", err)
	}
	current("a")
	must.Do(t, Use(env, "b"))
	current("b")
	must.Do(t, Remove(env, "b"))
	current("")
	must.Do(t, Add(env, "b", b, false))
	current("")
	if c, err := resolve(env, "a"); err != nil || c.Masters[0].Address != "192.0.2.1" {
		t.Errorf("a: %v", err)
	}
}

func TestANameStaysWithItsCluster(t *testing.T) {
	for name, k := range map[string]struct {
		address, ssh string
		gone, force  bool
		want         int
	}{
		"a copy of the file":      {address: "192.0.2.1", ssh: "user: ada"},
		"other masters":           {address: "192.0.2.2", want: exitcode.Refused},
		"behind another jump":     {address: "192.0.2.1", ssh: "jump: shop2", want: exitcode.Refused},
		"the old file is gone":    {address: "192.0.2.2", gone: true},
		"other masters, by force": {address: "192.0.2.2", force: true},
	} {
		env, old, next := home(t), clusterFile(t, "192.0.2.1", ""), clusterFile(t, k.address, k.ssh)
		must.Do(t, Add(env, "prod", old, false))
		if k.gone {
			os.Remove(old)
		}
		err := Add(env, "prod", next, k.force)
		if c, _ := Get(env, "prod"); exitcode.Of(err) != k.want || (c.File == next) != (err == nil) {
			t.Errorf("%s: %v; it names %s", name, err, c.File)
		}
	}
}

func TestFilesThatPeopleWrite(t *testing.T) {
	env := home(t)
	must.WriteFile(t, Path(env), "\ufeff# ours\r\ncurrent: 17\r\ncontexts:\r\n  17: shops/17.yaml\r\n")
	want := Context{Name: "17", File: filepath.Join(filepath.Dir(Path(env)), "shops", "17.yaml"), Current: true}
	if all, err := List(env); err != nil || len(all) != 1 || all[0] != want {
		t.Errorf("%+v, %v", all, err)
	}
	if _, err := resolve(env, ""); exitcode.Of(err) != exitcode.Usage {
		t.Errorf("a missing cluster.yaml: %v", err)
	}
	for _, bad := range []string{"contexts: [a]", "context: {a: b}", "contexts: {a: }", "contexts: {'a b': c}", "contexts: {a: b, a: c}"} {
		must.WriteFile(t, Path(env), bad)
		err := Add(env, "x", clusterFile(t, "192.0.2.1", ""), false)
		if after, _ := os.ReadFile(Path(env)); exitcode.Of(err) != exitcode.Usage || string(after) != bad {
			t.Errorf("%s: %v; it is now %q", bad, err, after)
		}
	}
}

func TestAKeyNextToTheFileIsFound(t *testing.T) {
	file := clusterFile(t, "192.0.2.1", "key: keys/id")
	key := must.WriteFile(t, filepath.Join(filepath.Dir(file), "keys", "id"), "")
	if c, err := (Context{File: file}).Cluster(); err != nil || c.Machines()[0].SSH.Key != key {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestNoSimultaneousChangeIsLost(t *testing.T) {
	env, file := home(t), clusterFile(t, "192.0.2.1", "")
	var wg sync.WaitGroup
	for i := range 20 {
		wg.Go(func() {
			if err := Add(env, fmt.Sprint("c", i), file, false); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if all, err := List(env); len(all) != 20 {
		t.Errorf("%d contexts, %v", len(all), err)
	}
}

func TestAFileThatAPersonWrote(t *testing.T) {
	env := home(t)
	file := must.WriteFile(t, env("HOME")+"/[prod]/cluster.yaml",
		"apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 192.0.2.1}]\n")
	must.WriteFile(t, file+".d/ssh.yaml", "ssh: {user: ada}\n")
	const known = "contexts: {prod: '~/[prod]/cluster.yaml'}\n"
	must.WriteFile(t, Path(env), "---\ncurrent: prod\n"+known+"---\n")
	if c, err := resolve(env, ""); err != nil || c.SSH.User != "ada" {
		t.Errorf("%+v, %v", c, err)
	}
	for text, want := range map[string]string{
		"current: Prod\n" + known:                 `contexts.yaml: current is "Prod"`,
		known + "---\ncontexts: {test: a.yaml}\n": "a second document",
	} {
		must.WriteFile(t, Path(env), text)
		if _, err := Get(env, ""); exitcode.Of(err) != exitcode.Usage || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}
