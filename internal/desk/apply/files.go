package apply

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/proxy"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/kube/images"
)

// NamedFiles are the files that proxy and images name in cluster.yaml. Every machine gets a copy.
type NamedFiles struct {
	content map[string][]byte // by their names in layout.AppliedFiles
	proxy   []string          // the variables for the proxy, with its password
}

// ReadNamedFiles reads and checks the files, and changes their paths in c to those of the copies. Relative paths
// begin at dir.
func ReadNamedFiles(c *config.Cluster, dir string) (n NamedFiles, err error) {
	n.content = map[string][]byte{}
	via := c.ProxyConfig()
	via.CredentialsFile = localPath(c.Proxy.CredentialsFile, dir)
	for _, f := range []struct {
		field, name string
		path        *string
		check       func([]byte) ([]byte, error) // returns what the machines get
	}{
		{"proxy.credentialsFile", "proxy-login", &c.Proxy.CredentialsFile, func(b []byte) ([]byte, error) { _, _, err := proxy.ParseLogin(b); return b, err }},
		{"images.credentialsFile", "auth.json", &c.Images.CredentialsFile, func(b []byte) ([]byte, error) { _, err := images.ParseLogins(b); return b, err }},
		{"images.caFile", "ca.crt", &c.Images.CAFile, images.ParseCAs},
	} {
		if *f.path == "" {
			continue
		}
		source := localPath(*f.path, dir)
		text, err := os.ReadFile(source)
		if err != nil {
			return n, exitcode.Errorf(exitcode.Usage, "%s: %w", f.field, err).WithHint("name a file on this machine; a relative path begins at %s", dir)
		}
		if n.content[f.name], err = f.check(text); err != nil {
			return n, exitcode.Errorf(exitcode.Usage, "%s: %s: %w", f.field, source, err).WithHint("correct the file; docs/images.md has examples")
		}
		*f.path = copyOf(f.name)
	}
	n.proxy, err = via.Environ()
	return n, err
}

func localPath(file, dir string) string {
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(file, "~/") {
		return filepath.Join(home, file[2:])
	}
	if file == "" || filepath.IsAbs(file) {
		return file
	}
	return filepath.Join(dir, file)
}

func copyOf(name string) string { return path.Join(layout.Layout{}.AppliedFiles(), name) }

func (n NamedFiles) names() []string { return slices.Sorted(maps.Keys(n.content)) }

// checksums returns what survey says of a machine that has these files, and no others.
func (n NamedFiles) checksums() (all []string) {
	for _, name := range n.names() {
		all = append(all, fmt.Sprintf("%x", sha256.Sum256(n.content[name])), name)
	}
	return all
}

// bring gives a machine the files that it lacks. has is from its survey.
func (n NamedFiles) bring(ctx context.Context, m machine, has []string) error {
	for file := range slices.Chunk(n.checksums(), 2) {
		if i := slices.Index(has, file[1]); i > 0 && has[i-1] == file[0] {
			continue
		}
		if err := m.put(ctx, copyOf(file[1]), "600", n.content[file[1]]); err != nil {
			return err
		}
	}
	return nil
}

// removeOthers removes the copies that cluster.yaml no longer names. has is from the machine's survey.
func (n NamedFiles) removeOthers(ctx context.Context, m machine, has []string) error {
	for file := range slices.Chunk(has, 2) {
		if name := path.Base(file[len(file)-1]); n.content[name] == nil {
			if _, err := m.output(ctx, "rm", "-f", copyOf(name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// withCopies calls do for each machine that has a task, with the checksums of its copies.
func (r *run) withCopies(ctx context.Context, do func(context.Context, machine, []string) error) error {
	return each(r.Parallel, slices.Sorted(maps.Keys(r.tasksByMachine())), func(name string) error {
		return fault(name, do(ctx, r.machines[name], r.copies[name]))
	})
}

// behindProxy returns h with the proxy in the environment of its commands, for apt, dnf and hactl's downloads.
func (n NamedFiles) behindProxy(h remote.Runner) remote.Runner {
	if len(n.proxy) == 0 {
		return h
	}
	return proxied{h, strings.Join(n.proxy, " ")}
}

// proxied passes variables as the first line of the input, because sudo logs arguments, and ps shows them.
type proxied struct {
	remote.Runner
	variables string
}

// Run implements remote.Runner.
func (p proxied) Run(ctx context.Context, c remote.Command) error {
	switch {
	case c.Stdin != nil:
		c.Stdin = io.MultiReader(strings.NewReader(p.variables+"\n"), c.Stdin)
	case c.Secret == "":
		c.Secret = p.variables
	default: // a token: such a command only talks to the masters
		return p.Runner.Run(ctx, c)
	}
	c.Args = append([]string{"sh", "-fc", `read -r v && export $v && exec "$@"`, "sh"}, c.Args...)
	return p.Runner.Run(ctx, c)
}
