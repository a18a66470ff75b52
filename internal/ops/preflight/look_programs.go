package preflight

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/binaries"
)

// lookPrograms runs each program of a master to get its version, which also shows that it can
// run.
func lookPrograms(ctx context.Context, cfg Config) (programs []Program, kubelet string) {
	hactl := cfg.Hactl
	if hactl == "" {
		var err error
		if hactl, err = os.Executable(); err != nil {
			hactl = os.Args[0]
		}
		programs = append(programs, Program{Path: hactl, Version: version.String(), Label: labelOf(hactl)}) // it runs
	} else {
		programs = append(programs, lookProgram(ctx, hactl, false))
	}
	programs = append(programs, lookProgram(ctx, cmp.Or(cfg.Podmaster, besideReal(hactl, "podmaster")), false))
	if cfg.Cluster != nil {
		for _, name := range []string{"kube-apiserver", config.KubeScheduler, config.KubeControllerManager} {
			programs = append(programs, lookProgram(ctx, filepath.Join(cfg.Cluster.Kubernetes.BinDir, name), true))
		}
	}
	if path, err := exec.LookPath("kubelet"); err == nil {
		kubelet = lookProgram(ctx, path, true).Version
	}
	return programs, kubelet
}

// lookServing returns the version of the API server that runs in one of this installation's
// units, even if its file has been replaced; empty: none is running.
func lookServing(ctx context.Context, own func(unit string) bool) string {
	for _, pid := range pids() {
		if p := readProcess(pid); p.Name == "kube-apiserver" && own(p.Unit) {
			if v := lookProgram(ctx, filepath.Join("/proc", strconv.Itoa(pid), "exe"), true).Version; v != "" {
				return v
			}
		}
	}
	return ""
}

// besideReal returns the path of the program called name in the directory that contains program,
// after following links.
func besideReal(program, name string) string {
	if path, err := filepath.EvalSymlinks(program); err == nil {
		program = path
	}
	return filepath.Join(filepath.Dir(program), name)
}

func lookProgram(ctx context.Context, path string, kubernetes bool) Program {
	p := Program{Path: path, Kubernetes: kubernetes}
	fi, err := os.Stat(path)
	switch {
	case err != nil:
		p.Err = err
		return p
	case fi.IsDir() || fi.Mode()&0o111 == 0:
		p.Err = fmt.Errorf("%s is not an executable file (mode %v)", path, fi.Mode())
		return p
	}
	p.Label = labelOf(path)
	p.NoExec = noexec(path)
	if p.NoExec != "" {
		p.Err = fmt.Errorf("%s cannot run: %s is mounted noexec", path, p.NoExec)
		return p
	}
	out, err := exec.CommandContext(ctx, path, "--version").Output()
	if ctx.Err() != nil {
		p.Err = fmt.Errorf("%s --version timed out: %w", path, ctx.Err())
		return p
	}
	if err != nil {
		p.Err = fmt.Errorf("%s does not run: %w", path, plainer(err))
		return p
	}
	line, _, _ := strings.Cut(string(bytes.TrimSpace(out)), "\n")
	// "Kubernetes v1.36.3", "hactl version v0.1.0 go1.26": the version follows the name.
	_, p.Version, _ = strings.Cut(line, " ")
	p.Version = strings.TrimPrefix(p.Version, "version ")
	if p.Version == "" {
		p.Err = fmt.Errorf("%s --version says %q", path, line)
	}
	return p
}

// plainer explains the usual errors when a program cannot be started.
func plainer(err error) error {
	var exit *exec.ExitError
	switch {
	case errors.Is(err, unix.ENOEXEC):
		return fmt.Errorf("%w (is it for another architecture?)", err)
	case errors.As(err, &exit) && len(exit.Stderr) > 0:
		line, _, _ := strings.Cut(string(bytes.TrimSpace(exit.Stderr)), "\n")
		return fmt.Errorf("%w: %s", err, line)
	}
	return err
}

// KubeBin returns kubernetes.binDir, and whether hactl manages it: a master below a root directory
// only borrows binaries outside of it. member is binaries.Bin's.
func KubeBin(l layout.Layout, c *config.Cluster, member bool) (bin binaries.Bin, managed bool) {
	bin = binaries.Bin{Dir: c.Kubernetes.BinDir, Packaged: l.Under(binaries.Packaged), Member: member}
	return bin, l.Root == "" || strings.HasPrefix(bin.Dir, l.Root+"/")
}

// withKubeSource returns a copy of c whose binDir has the binaries that bootstrap will run.
func withKubeSource(ctx context.Context, l layout.Layout, c *config.Cluster, member bool) *config.Cluster {
	future := *c
	if bin, managed := KubeBin(l, c, member); managed {
		future.Kubernetes.BinDir = bin.Source(ctx, c.Kubernetes.Version)
	}
	return &future
}
