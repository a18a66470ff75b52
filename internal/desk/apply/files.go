package apply

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/proxy"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/kube/images"
	"github.com/hactl/hactl/internal/master"
)

// NamedFiles are the files on this machine that cluster.yaml names. All machines get those of proxy and images, and
// only the masters get the others.
type NamedFiles struct {
	copies map[string]master.Copy // by their paths on the machines
	proxy  []string               // the variables for the proxy, with its password
	// keepsOld means that the masters keep the copies of earlier runs. A cluster.yaml from a master names some of those,
	// and so does the file that an undone restore brings back.
	keepsOld bool
}

// checksums are those of the copies that a machine has, by their paths.
type checksums map[string]string

// ReadNamedFiles reads and checks the files, and changes their paths in c to those of the copies. Relative paths
// begin at dir.
func ReadNamedFiles(c *config.Cluster, dir string) (n NamedFiles, err error) {
	n.keepsOld = slices.ContainsFunc(master.References(c, master.Archived{}), func(r master.Reference) bool { return isForMasters(r.Path) })
	if n.copies, err = master.CopyNamed(c, dir); err != nil {
		return n, exitcode.Errorf(exitcode.Usage, "%w", err).
			WithHint("name a file on this machine by its path from %s, or one on the masters by its absolute path", dir)
	}
	via := c.ProxyConfig()
	via.CredentialsFile = config.AtDesk(c.Proxy.CredentialsFile, dir)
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
		source := config.AtDesk(*f.path, dir)
		text, err := os.ReadFile(source)
		if err != nil {
			return n, exitcode.Errorf(exitcode.Usage, "%s: %w", f.field, err).WithHint("name a file on this machine; a relative path begins at %s", dir)
		}
		if text, err = f.check(text); err != nil {
			return n, exitcode.Errorf(exitcode.Usage, "%s: %s: %w", f.field, source, err).WithHint("correct the file; docs/images.md has examples")
		}
		*f.path = copyOf(f.name)
		n.copies[*f.path] = master.Copy{Source: source, Content: text}
	}
	n.proxy, err = via.Environ()
	return n, err
}

func copyOf(name string) string { return path.Join(layout.Layout{}.AppliedFiles(), name) }

func isForMasters(file string) bool {
	return strings.HasPrefix(file, layout.Layout{}.MastersCopies()+"/")
}

// on returns the files that a master gets, or a worker.
func (n NamedFiles) on(isMaster bool) NamedFiles {
	n.copies = maps.Clone(n.copies)
	maps.DeleteFunc(n.copies, func(file string, _ master.Copy) bool { return isForMasters(file) && !isMaster })
	return n
}

// missing returns the files that a machine lacks, or has with other content.
func (n NamedFiles) missing(has checksums) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(n.copies)), func(file string) bool {
		return has[file] == fmt.Sprintf("%x", sha256.Sum256(n.copies[file].Content))
	})
}

// unnamed returns a machine's copies that cluster.yaml no longer names.
func (n NamedFiles) unnamed(has checksums) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(has)), func(file string) bool {
		_, named := n.copies[file]
		mayBeNamed := n.keepsOld && isForMasters(file)
		return named || mayBeNamed
	})
}

func (n NamedFiles) match(has checksums) bool { return len(n.missing(has))+len(n.unnamed(has)) == 0 }

// bring gives a machine the files that it lacks.
func (n NamedFiles) bring(ctx context.Context, m machine, has checksums) error {
	for _, file := range n.missing(has) {
		if err := m.put(ctx, file, "600", n.copies[file].Content); err != nil {
			return err
		}
	}
	return nil
}

// removeOthers removes the copies that cluster.yaml no longer names.
func (n NamedFiles) removeOthers(ctx context.Context, m machine, has checksums) (err error) {
	if others := n.unnamed(has); len(others) > 0 {
		_, err = m.output(ctx, append([]string{"rm", "-f"}, others...)...)
	}
	return err
}

// putForCheck writes dir/cluster.yaml. If the machine lacks one of the masters' files, these are put into dir as well,
// and named there: the check must read them, and may leave nothing behind.
func (n NamedFiles) putForCheck(ctx context.Context, m machine, has checksums, dir string, c *config.Cluster) error {
	var files []string
	if slices.ContainsFunc(n.missing(has), isForMasters) {
		files = slices.DeleteFunc(slices.Sorted(maps.Keys(n.copies)), func(file string) bool { return !isForMasters(file) })
	}
	put := func(to string, text []byte) error {
		for _, file := range files {
			text = bytes.ReplaceAll(text, []byte(file), []byte(dir+file))
		}
		return m.put(ctx, dir+to, "600", text)
	}
	for _, file := range files {
		if err := put(file, n.copies[file].Content); err != nil {
			return err
		}
	}
	text, err := config.BriefWithVersion(c)
	if err != nil {
		return err
	}
	return put("/cluster.yaml", text)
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
