package apply

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/test/must"
)

// scripted runs the scripts on this machine, in another scratch directory. waits says how long a survivor is awaited.
type scripted struct {
	dir   string
	waits func() (seconds string)
}

func (s scripted) Run(ctx context.Context, c remote.Command) error {
	c.Args[2] = strings.ReplaceAll(c.Args[2], "/run/hactl-apply", s.dir)
	if c.Args[4] == "await_survivor" {
		c.Args[5] = s.waits()
	}
	cmd := exec.Command(c.Args[0], c.Args[1:]...)
	cmd.Stdin, cmd.Stdout = c.Stdin, c.Stdout
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done(): // as with a lost connection, only its input ends
		return ctx.Err()
	}
}

func TestOnlyTheSameCommandEndsASurvivingRestore(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(*Config)
		finishes bool // during the wait
		refused  bool
	}{
		"the same command":         {change: func(*Config) {}},
		"without a master":         {change: func(c *Config) { c.Without = []string{"m3"} }},
		"another, after the wait":  {change: func(c *Config) { c.Backup = nil }, finishes: true},
		"without --restore":        {change: func(c *Config) { c.Backup = nil }, refused: true},
		"another file":             {change: func(c *Config) { c.Cluster.Name = "test" }, refused: true},
		"the same, but no consent": {change: func(c *Config) { c.Confirm = func(string) (bool, error) { return false, nil } }, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			var said strings.Builder
			host := &scripted{dir: filepath.Join(t.TempDir(), "scratch")}
			cfg := configOn(clusterOf(t, oneMaster), host)
			cfg.Backup, cfg.Progress = &plan.Backup{ID: "a"}, &said
			first := planned(cfg).lock
			must.Do(t, first.take(t.Context()))
			key := filepath.Join(host.dir, "recovery.key")
			must.WriteFile(t, key, "")
			restore, _ := started(t, "exec 4<"+host.dir+"; flock 4; echo; while [ -e "+key+" ]; do sleep 0.05 4<&-; done")
			first.release()
			host.waits = func() string {
				if !c.finishes {
					return "0"
				}
				_ = restore.Process.Kill()
				return survivorSeconds
			}

			c.change(&cfg)
			next := planned(cfg).lock
			defer next.release()
			err := next.take(t.Context())
			if refused := exitcode.Of(err) == exitcode.Refused; refused != c.refused || ondisk.Exists(key) != c.refused {
				t.Fatalf("%v; the restore has its files: %t", err, ondisk.Exists(key))
			}
			if !strings.Contains(said.String(), "m1: waiting") {
				t.Errorf("it has said %q", &said)
			}
			if !c.refused {
				must.Do(t, err)
				must.Do(t, exec.Command("grep", "-qx", next.goal(), filepath.Join(host.dir, "goal")).Run())
			}
		})
	}
}
