package apply

import (
	"cmp"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/test/must"
)

// copiesIn is this machine, with a directory in place of layout.AppliedFiles. It notes the commands' arguments.
type copiesIn struct {
	dir  string
	args []string
}

func (h *copiesIn) Run(ctx context.Context, c remote.Command) error {
	h.args = append(h.args, c.Args...)
	var args []string
	for _, a := range c.Args {
		args = append(args, strings.ReplaceAll(a, layout.Layout{}.AppliedFiles(), h.dir))
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin, cmd.Stdout = cmp.Or[io.Reader](c.Stdin, strings.NewReader(c.Secret+"\n")), c.Stdout
	return cmd.Run()
}

func namedFiles(t *testing.T, login, auth string) (*config.Cluster, NamedFiles, error) {
	c, dir := config.DefaultV1(), t.TempDir()
	t.Setenv("HOME", dir)
	c.Proxy = config.Proxy{URL: "http://proxy:3128", CredentialsFile: "login"}
	if auth != "" {
		c.Images.CredentialsFile = "~/auth"
	}
	for name, text := range map[string]string{"login": login, "auth": auth} {
		must.Do(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	n, err := ReadNamedFiles(c, dir)
	return c, n, err
}

func TestAMachineFollowsTheNamedFiles(t *testing.T) {
	const auth = `{"auths": {"a.test": {"username": "me", "password": "s3cret"}}}`
	h := &copiesIn{dir: filepath.Join(t.TempDir(), "files")}
	m := machine{host: h, progress: io.Discard}
	for _, files := range [][2]string{{"me:s3cret", auth}, {"me:s3cret2", auth}, {"me:s3cret2", ""}} {
		c, n, err := namedFiles(t, files[0], files[1])
		if err != nil || c.Proxy.CredentialsFile != "/etc/hactl/applied/proxy-login" {
			t.Fatalf("%v, %v", c.Proxy, err)
		}
		_, before, err := m.survey(t.Context(), c)
		if err != nil || n.match(before) {
			t.Fatalf("the survey misses a change: %v, %v", before, err)
		}
		must.Do(t, cmp.Or(n.bring(t.Context(), m, before), n.removeOthers(t.Context(), m, before)))
		if _, after, err := m.survey(t.Context(), c); err != nil || !n.match(after) {
			t.Errorf("afterwards: %v, %v", after, err)
		}
	}
	if fi, err := os.Stat(filepath.Join(h.dir, "proxy-login")); err != nil || fi.Mode() != 0o600 || strings.Contains(strings.Join(h.args, " "), "s3cret") {
		t.Errorf("others can see a password: %v, %v", fi, err)
	}
}

func TestOnlyMastersGetTheirFiles(t *testing.T) {
	desk, h := t.TempDir(), &copiesIn{dir: t.TempDir()}
	m, c := machine{host: h, progress: io.Discard}, config.DefaultV1()
	read := func(path, keys string) NamedFiles {
		must.Do(t, os.WriteFile(filepath.Join(desk, "keys"), []byte(keys), 0o644))
		c.Etcd.Backup.S3.CredentialsFile = path
		return must.Get(ReadNamedFiles(c, desk))(t)
	}
	apply := func(n NamedFiles) (contents string) {
		_, has, err := m.survey(t.Context(), c)
		must.Do(t, cmp.Or(err, n.bring(t.Context(), m, has), n.removeOthers(t.Context(), m, has)))
		if _, has, err = m.survey(t.Context(), c); err != nil || !n.match(has) {
			t.Errorf("afterwards: %v, %v", has, err)
		}
		for _, file := range must.Get(filepath.Glob(h.dir + "/*/*/*"))(t) {
			contents += string(must.Get(os.ReadFile(file))(t)) + must.Get(os.Stat(file))(t).Mode().String()
		}
		return contents
	}
	if got := apply(read("./keys", "old").on(false)); got != "" {
		t.Errorf("a worker has %s", got)
	}
	for _, keys := range []string{"old", "new"} {
		if got := apply(read("./keys", keys).on(true)); got != keys+"-rw-------" {
			t.Errorf("a master has %s", got)
		}
	}
	if got := apply(read(c.Etcd.Backup.S3.CredentialsFile, "other").on(true)); got != "new-rw-------" {
		t.Errorf("after a run with its own cluster.yaml, a master has %q", got)
	}
	if got := apply(read("/etc/keys", "").on(true)); got != "" {
		t.Errorf("a master keeps %s", got)
	}
}

func TestACheckReadsFilesThatAreYetToBeCopied(t *testing.T) {
	desk, dir := t.TempDir(), t.TempDir()
	must.Do(t, os.WriteFile(desk+"/admission.yaml", []byte("plugins: [{path: limits.yaml}]"), 0o644))
	must.Do(t, os.WriteFile(desk+"/limits.yaml", []byte("limits: []"), 0o644))
	c := clusterOf(t, oneMaster+"apiServer: {extraArgs: {admission-control-config-file: admission.yaml}}")
	n := must.Get(ReadNamedFiles(c, desk))(t)
	must.Do(t, n.putForCheck(t.Context(), fakePrograms(t, nil), nil, dir, c))
	named := master.References(must.Get(config.LoadFiles(dir+"/cluster.yaml"))(t), master.Disk{})
	if len(named) != 2 || slices.ContainsFunc(named, func(r master.Reference) bool { return !strings.HasPrefix(r.Path, dir) || !ondisk.Exists(r.Path) }) {
		t.Error(named)
	}
}

func TestCommandsGetTheProxyWithoutArguments(t *testing.T) {
	_, n, err := namedFiles(t, "me:s3cret $*", "")
	must.Do(t, err)
	h := &copiesIn{dir: t.TempDir()}
	for input, c := range map[string]remote.Command{"": {}, "a\nfile": {Stdin: strings.NewReader("a\nfile")}} {
		var out strings.Builder
		c.Args, c.Stdout = []string{"sh", "-c", `echo "$https_proxy"; cat`}, &out
		if err := n.behindProxy(h).Run(t.Context(), c); err != nil || out.String() != "http://me:s3cret%20%24%2A@proxy:3128\n"+input {
			t.Errorf("%q, %v", out.String(), err)
		}
	}
	if strings.Contains(strings.Join(h.args, " "), "s3cret") {
		t.Error(h.args)
	}
}

func TestAWrongFileIsRefusedAtTheDesk(t *testing.T) {
	if _, _, err := namedFiles(t, "me:s3cret", "s3cret"); exitcode.Of(err) != exitcode.Usage || !strings.Contains(err.Error(), "images.credentialsFile") {
		t.Error(err)
	}
}
