package apply

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/test/must"
)

// started runs a script until its first line, and returns it with its input.
func started(t *testing.T, script string) (*exec.Cmd, io.Closer) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
	input, output := must.Get(cmd.StdinPipe())(t), must.Get(cmd.StdoutPipe())(t)
	must.Do(t, cmd.Start())
	must.Get(bufio.NewReader(output).ReadString('\n'))(t)
	return cmd, input
}

func TestTheScratchLastsAsLongAsItsCommands(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "scratch")
	lock := strings.TrimSuffix(shell("lock")[2], `"$@"`) + "scratch=" + dir + "; lock somebody goal"
	staged := filepath.Join(dir, "cluster.yaml")
	lose := func(command string) (first, running *exec.Cmd, input io.Closer) {
		first, connection := started(t, lock)
		must.WriteFile(t, staged, "")
		running, input = started(t, "exec 4<"+dir+"; flock -s 4; echo; "+command)
		must.Do(t, errors.Join(connection.Close(), exec.Command("flock", dir+".lock", "true").Run()))
		if !ondisk.Exists(staged) {
			t.Fatal("a running command has lost its files")
		}
		return first, running, input
	}

	first, command, input := lose("cat")
	must.Do(t, errors.Join(input.Close(), command.Wait(), first.Wait()))
	if ondisk.Exists(dir) {
		t.Fatal("the secrets outlast the command")
	}
}

// cutOff loses the connection during the first command of hactl, and records how the others end.
type cutOff struct {
	once   sync.Once
	mu     sync.Mutex
	causes []error
}

func (c *cutOff) Run(ctx context.Context, cmd remote.Command) (err error) {
	if !slices.Contains(cmd.Args, "hactl") {
		return nil
	}
	if !cmd.Outlives || cmd.Scratch != scratch {
		return errors.New("it ends with its connection")
	}
	c.once.Do(func() { err = exitcode.Errorf(exitcode.Unreachable, "%w", remote.ErrUnreachable) })
	if err != nil {
		return err
	}
	<-ctx.Done()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.causes = append(c.causes, context.Cause(ctx))
	return context.Cause(ctx)
}

func TestALostConnectionInterruptsNoOtherMaster(t *testing.T) {
	for _, action := range []plan.Action{plan.Restore, plan.Reconfigure, plan.AdoptApply, plan.AdoptUndo} {
		synctest.Test(t, func(t *testing.T) {
			host, stage := &cutOff{}, plan.Stage{Together: true}
			cfg := configOn(config.Default(), host)
			cfg.Backup, cfg.Cluster.Masters = &plan.Backup{}, nil
			for _, name := range []string{"m1", "m2", "m3"} {
				cfg.Cluster.Masters = append(cfg.Cluster.Masters, config.Master{Name: name})
				stage.Tasks = append(stage.Tasks, plan.Task{Machine: name, Action: action, Config: cfg.Cluster})
			}
			locked, lose := context.WithCancelCause(t.Context())
			ended := make(chan error)
			go func() { ended <- planned(cfg, stage).stages.run(locked, stage) }()
			synctest.Wait()
			lose(io.EOF)
			if err := <-ended; !slices.Equal(host.causes, []error{io.EOF, io.EOF}) {
				t.Errorf("%s: the others were ended by %v: %v", action, host.causes, err)
			}
		})
	}
}

func TestAJoinAndALeaveOutliveTheirConnection(t *testing.T) {
	var outliving []string
	cfg := configOn(clusterOf(t, oneMaster), hostFunc(func(c remote.Command) error {
		if c.Outlives {
			outliving = append(outliving, c.Args[slices.Index(c.Args, "hactl")+1])
		}
		return nil
	}))
	r := planned(cfg)
	r.stages.tasks.masterToken = func() ([]byte, error) { return nil, nil }
	for _, action := range []plan.Action{plan.JoinMaster, plan.Remove} {
		must.Do(t, r.stages.tasks.do(t.Context(), plan.Task{Machine: "m1", Action: action, Config: cfg.Cluster}))
	}
	if !slices.Equal(outliving, []string{"join", "leave"}) {
		t.Errorf("only these do: %q", outliving)
	}
}
