package kube

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// Refusal is the reason why one of Kubernetes' binaries does not start.
type Refusal struct {
	Program string // its name
	Why     string // from its own output
}

// askTimeout is how long a program may take to check its flags: about a second, but more if 100
// MB have to be read from a slow disk.
const askTimeout = 3 * time.Minute

// Ask checks the flags that c gives to Kubernetes' binaries on master, and the files on their
// command lines, with the binaries themselves, before anything runs with them.
//
// Each program is started with all its flags, but without the certificate or kubeconfig that it
// needs for its first connection. So it reads and checks everything and stops there, without
// contacting etcd or an API server. This machine's keys, which may not exist yet, are only used
// for certificates that the user provided; otherwise temporary ones replace them.
//
// It returns an error if a program could not be asked; fs.ErrNotExist if it is missing.
func Ask(ctx context.Context, c *config.Cluster, master string) ([]Refusal, error) {
	dir, err := os.MkdirTemp("", "hactl-ask-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	l := layout.Layout{Root: dir}
	if _, err := EnsureEncryption(l); err != nil {
		return nil, err
	}
	if _, err := WriteFiles(l, c); err != nil {
		return []Refusal{{config.KubeAPIServer, err.Error()}}, nil
	}
	questions, refusals := questionsOf(l, c, master)
	if err := writePlaceholders(l, questions); err != nil { // only once, since they share some files
		return nil, err
	}
	answers := make([]string, len(questions))
	g, ctx := errgroup.WithContext(ctx)
	for i, q := range questions {
		g.Go(func() error {
			var err error
			answers[i], err = q.ask(ctx, l)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	for i, why := range answers {
		if why != "" {
			refusals = append(refusals, Refusal{questions[i].program, strings.ReplaceAll(why, dir, "")})
		}
	}
	return refusals, nil
}

// fatalExit is the exit code after klog.Fatal.
const fatalExit = 255

// question is a program with its flags.
type question struct {
	program string
	argv    []string
	connect []string // the flags that it needs for its connections
}

// questionsOf returns the questions for the binaries that c runs on master. If a command line
// cannot even be created, that is a refusal.
func questionsOf(l layout.Layout, c *config.Cluster, master string) (questions []question, refusals []Refusal) {
	client := []string{"kubeconfig", "authentication-kubeconfig", "authorization-kubeconfig"}
	for _, p := range []struct {
		program string
		argv    func(layout.Layout, *config.Cluster, string) ([]string, error)
		connect []string
	}{
		{config.KubeAPIServer, APIServer, []string{"etcd-certfile", "etcd-keyfile"}},
		{config.KubeScheduler, Scheduler, client},
		{config.KubeControllerManager, ControllerManager, client},
	} {
		if p.program != config.KubeAPIServer && !slices.ContainsFunc(c.Singletons, func(s config.Singleton) bool { return s.Name == p.program }) {
			continue
		}
		argv, err := p.argv(l, c, master)
		if err != nil {
			refusals = append(refusals, Refusal{p.program, err.Error()})
			continue
		}
		questions = append(questions, question{p.program, withOwnFiles(l, layout.Layout{}, argv), p.connect})
	}
	return questions, refusals
}

// ask returns the reason why the program does not start; empty if it would.
func (q question) ask(ctx context.Context, l layout.Layout) (string, error) {
	absent := filepath.Join(l.Root, "absent")
	argv := slices.Clone(q.argv)
	for _, flag := range q.connect {
		argv = append(argv, "--"+flag+"="+absent) // the last occurrence of a flag takes precedence
	}
	port, err := FreePort()
	if err != nil {
		return "", err
	}
	argv = append(argv, "--bind-address=127.0.0.1", "--secure-port="+strconv.Itoa(port))
	if q.program == config.KubeAPIServer {
		argv = append(argv, "--audit-log-path=-")
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	switch why := LastWords(string(out)); {
	case ctx.Err() != nil:
		return "", fmt.Errorf("%s did not check its flags in time: %w", argv[0], ctx.Err())
	case err != nil && !errors.As(err, &exit):
		return "", err
	case strings.Contains(why, absent):
		return "", nil // it got to its first connection
	case q.program == config.KubeScheduler && strings.Contains(why, layout.Layout{}.Kubeconfig("scheduler")+": no such file"):
		return "", nil // likewise: its own configuration names the kubeconfig that a new master has yet to get
	case cmd.ProcessState.ExitCode() == fatalExit && strings.Contains(string(out), absent+": no such file"):
		return "", nil // likewise, in JSON logs, where a fatal line looks like any other
	case why == "":
		return "it exits immediately without a message", nil
	default:
		return why, nil
	}
}

// FreePort returns a port on which nobody on this machine listens.
func FreePort() (int, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer ln.Close()
	return ln.Addr().(*net.TCPAddr).Port, nil
}
