package dev

import (
	"context"
	"errors"
	"io"
	"slices"
	"syscall"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/master/logs"
	"github.com/hactl/hactl/internal/units/child"
)

// Paused lists the processes of a master that are frozen, each with the name by which Signal finds
// it. It lists none if the master's supervisor does not respond.
func Paused(ctx context.Context, l layout.Layout) []string {
	all, _ := child.NewClient(l.SupervisorSocket()).Processes(ctx)
	var names []string
	for _, p := range all {
		switch {
		case p.State != "T":
		case p.Main:
			names = append(names, p.Unit)
		default:
			names = append(names, p.Name)
		}
	}
	return names
}

// Signal sends sig to a process of a host: to a unit's main process ("etcd",
// "podmaster@kube-scheduler"), or to a program under podmaster ("kube-scheduler"). It returns the
// process ids.
func (f *Directory) Signal(ctx context.Context, host, proc string, sig syscall.Signal) ([]int, error) {
	if err := f.host(host); err != nil {
		return nil, err
	}
	pids, err := f.signal(ctx, host, master.FullName(proc), sig)
	other := ""
	if errors.Is(err, child.ErrNoProcess) {
		other = f.runs(ctx, master.FullName(proc))
	}
	switch {
	case errors.Is(err, child.ErrUnreachable):
		return nil, exitcode.Errorf(exitcode.Failed, "%s is not running", host).WithHint("%s", Command(f.Dir, "start "+host))
	case other != "":
		return nil, exitcode.Errorf(exitcode.Failed, "%s does not run on %s now, but on %s", proc, host, other).
			WithHint("%s", Command(f.Dir, signals[sig]+" "+other+" "+proc))
	case err != nil:
		return nil, exitcode.Errorf(exitcode.Failed, "%s: %w", host, err).WithHint("%s", Command(f.Dir, "status"))
	}
	return pids, nil
}

// signal sends sig to the processes with that name or, in a dry run, only finds them.
func (f *Directory) signal(ctx context.Context, host, name string, sig syscall.Signal) (pids []int, err error) {
	if !f.DryRun {
		return f.client(host).SignalProcess(ctx, name, sig)
	}
	all, err := f.client(host).Processes(ctx)
	if err != nil {
		return nil, err
	}
	found, err := child.Find(all, name)
	for _, p := range found {
		pids = append(pids, p.PID)
	}
	return pids, err
}

// signals has the commands that send them.
var signals = map[syscall.Signal]string{syscall.SIGKILL: "kill", syscall.SIGSTOP: "pause", syscall.SIGCONT: "resume"}

// runs returns the master that runs a process with this name; empty: none does.
func (f *Directory) runs(ctx context.Context, name string) string {
	for _, host := range f.MasterNames() {
		all, _ := f.client(host).Processes(ctx) // none if the master is stopped
		if slices.ContainsFunc(all, func(p child.Process) bool { return p.Name == name }) {
			return host
		}
	}
	return ""
}

// Logs prints the logs of a host's processes.
func (f *Directory) Logs(ctx context.Context, host string, o logs.Options, w io.Writer) error {
	if err := f.host(host); err != nil {
		return err
	}
	err := logs.Files(ctx, f.Layout(host), o, w)
	if exitcode.Of(err) == exitcode.Usage { // no such process
		return exitcode.Errorf(exitcode.Usage, "%s: %w", host, err).WithHint("%s", Command(f.Dir, "logs "+host))
	}
	return err
}
