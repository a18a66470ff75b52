package relay

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/desk/remote"
)

// Job is one hactl command.
type Job struct {
	Args []string // those after "hactl"
	Env  []string // NAME=value

	Inputs map[string][]byte // files in its working directory, by relative path
	Output *Output           // nil: it writes no file

	// Outlives lets it finish if the connection is lost. A question then fails.
	Outlives bool

	Answers        io.Reader // lines for its questions, whose end interrupts it; nil: none
	Stdout, Stderr io.Writer
}

// grace is how long an interrupted command has to clean up and to report.
const grace = 30 * time.Second

// interruption ends the line of input with which this machine interrupts a command.
const interruption = "hactl-interrupts"

// supervise returns a script that runs a command in the directory $1, or in a new directory. It passes on lines of input,
// and sends SIGTERM at the interruption. The directory is removed, unless the command has written the file $2.
func supervise(outlives bool) string {
	start, whenLost := `"$@" <../in 3<&- & p=$!; `, `kill $p; `
	if outlives { // The second cat takes over from the connection: an older hactl would die of SIGPIPE.
		start, whenLost = `mkfifo ../out ../err || exit 1; pass() { cat 2>/dev/null; cat >/dev/null; }; `+
			`pass <../out 3<&- & o=$!; pass <../err >&2 3<&- & o="$o $!"; "$@" <../in >../out 2>../err 3<&- & p=$!; `, ""
	}
	return `d=$1 keep=$2 o=; shift 2; [ -n "$d" ] || d=$(mktemp -d "${TMPDIR:-/run}/` + dirPattern + `") || exit 1; ` +
		`mkdir -p "$d/files" && cd "$d/files" && mkfifo ../in || exit 1; exec 3<&0; ` + start +
		`{ while IFS= read -r l <&3; do case $l in *` + interruption + `) kill $p; exit;; esac; printf '%s\n' "$l"; done; ` +
		whenLost + `} >../in 2>/dev/null & w=$!; ` +
		`wait $p 2>/dev/null; c=$?; kill $w 2>/dev/null; [ -z "$o" ] || wait $o; [ -e "$keep" ] || rm -rf "$d"; exit $c`
}

// hactl returns the words that run a machine's own hactl on its own cluster, whatever contexts root has there.
func hactl(env []string, args ...string) []string {
	return slices.Concat([]string{"env", "HACTL_CONTEXT=", "HACTL_CONTEXTS=/dev/null"}, env, []string{"hactl"}, args)
}

// Run runs j on h. When ctx ends, the command gets SIGTERM, and Run waits for it. If the command fails, it has
// printed why, and the error is a *remote.ExitError. If the connection is lost, the error wraps
// remote.ErrUnreachable.
func (j Job) Run(ctx context.Context, h *remote.Host) error {
	dir, err := j.prepare(ctx, h)
	if err != nil {
		return err
	}
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	input, answers := io.Pipe()
	defer answers.Close()
	interrupt := func() { _, _ = io.WriteString(answers, interruption+"\n"); _ = answers.Close() }
	defer context.AfterFunc(ctx, func() { time.AfterFunc(grace, end); interrupt() })()
	if j.Answers != nil {
		go func() { _, _ = io.Copy(answers, j.Answers); interrupt() }()
	}
	keep := ""
	if j.Output != nil {
		keep = j.Output.Name()
	}
	err = h.Run(life, remote.Command{
		Args:  append([]string{"sh", "-c", supervise(j.Outlives), "sh", dir, keep}, hactl(j.Env, j.Args...)...),
		Stdin: input, Stdout: j.Stdout, Stderr: j.Stderr,
	})
	switch {
	case errors.Is(err, remote.ErrUnreachable) && j.Outlives:
		return exitcode.Errorf(exitcode.Unreachable, "%s: %w; if the command has begun, it goes on there", h.Name(), err).
			WithHint("hactl events shows its result once it has ended")
	case errors.Is(err, remote.ErrUnreachable):
		return exitcode.Errorf(exitcode.Unreachable, "%s: %w; the command may have had an effect, and was not repeated", h.Name(), err).
			WithHint("hactl events and hactl status show how far it got")
	case err != nil && !errors.As(err, new(*remote.ExitError)):
		return named(h, err)
	case j.Output != nil: // also after a failure: a drill that did not pass has a report
		if ferr := j.Output.fetch(life, h, dir); ferr != nil {
			return ferr
		}
	}
	return err
}
