package reboot

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/identity"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/desk/roster"
	"github.com/hactl/hactl/internal/status"
)

// world is a cluster behind fake hosts, for use in a synctest bubble. It notes what harms it.
type world struct {
	cluster  *config.Cluster
	progress bytes.Buffer
	// around, if set, wraps each remote command. what is look, run, reboot, unmark, or "VERB MACHINE" of maintenance.
	around func(ctx context.Context, host, what string, c remote.Command, do func() error) error

	mu       sync.Mutex
	name     string // as the masters know it
	boxes    map[string]*box
	records  map[string]string // the reason of each maintenance
	calls    []string          // "HOST: WHAT", except looks
	revoked  []string
	harm     []string
	mostAway int
}

type box struct {
	master       bool
	boots, runs  int
	mark         string
	stops, start time.Time // of a reboot under way
	dead         bool
	staysDown    bool // after a reboot
	sick         bool // it does not become healthy
	commandFails bool
	is           identity.Record
}

const shutdownTakes, bootTakes = 3 * time.Second, 20 * time.Second

func newWorld(masters, workers int) *world {
	w := &world{cluster: &config.Cluster{Name: "prod"}, name: "prod", boxes: map[string]*box{}, records: map[string]string{}}
	for i := range masters {
		w.cluster.Masters = append(w.cluster.Masters, config.Master{Name: fmt.Sprint("m", i+1)})
	}
	for i := range workers {
		w.cluster.Workers = append(w.cluster.Workers, config.Worker{Name: fmt.Sprint("w", i+1)})
	}
	for _, m := range w.cluster.Machines() {
		w.boxes[m.Name] = &box{master: m.Master, is: identity.Record{Name: m.Name, Cluster: "prod", CA: ourCA}}
	}
	return w
}

func (w *world) run(ctx context.Context, o Options) (*Result, error) {
	o.Cluster, o.Host = w.cluster, func(m config.Machine) Host { return host{w, m.Name} }
	if o.Progress == nil {
		o.Progress = &w.progress
	}
	return Run(ctx, o)
}

// reboots returns the number of reboots of each machine of the file, as digits.
func (w *world) reboots() (all string) {
	for _, m := range w.cluster.Machines() {
		w.boxes[m.Name].up()
		all += fmt.Sprint(w.boxes[m.Name].boots)
	}
	return all
}

func (b *box) up() bool {
	if !b.start.IsZero() && !time.Now().Before(b.start) {
		b.boots, b.start, b.stops, b.dead = b.boots+1, time.Time{}, time.Time{}, b.dead || b.staysDown
	}
	return !b.dead && (b.stops.IsZero() || time.Now().Before(b.stops))
}

func (b *box) serves() bool { return b.up() && b.stops.IsZero() && !b.sick }

// needed returns a master without which, and without name, etcd has no quorum.
func (w *world) needed(name string) string {
	for other, b := range w.boxes {
		if _, away := w.records[other]; w.boxes[name].master && b.master && other != name && (away || !b.serves()) {
			return other
		}
	}
	return ""
}

type host struct {
	*world
	self string
}

func (host) Disconnect() {}

var errLost = exitcode.Errorf(exitcode.Unreachable, "%w: no route to host", remote.ErrUnreachable)

func (h host) Run(ctx context.Context, c remote.Command) error {
	what := "unmark"
	for script, name := range map[string]string{stateScript: "look", runScript: "run", rebootScript: "reboot"} {
		if strings.Contains(strings.Join(c.Args, " "), script) {
			what = name
		}
	}
	if c.Args[0] == "env" {
		what = strings.TrimSuffix(c.Args[slices.Index(c.Args, "maintenance")+1]+" "+c.Args[len(c.Args)-1], " json")
	}
	do := func() error { return h.do(ctx, what, c) }
	if h.around != nil {
		return h.around(ctx, h.self, what, c, do)
	}
	return do()
}

func (h host) do(ctx context.Context, what string, c remote.Command) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	b := h.boxes[h.self]
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case !b.up():
		return errLost
	case what == "look":
		fmt.Fprintf(c.Stdout, "%sboot%d\n%s", recordsOf(b.is, b.master), b.boots, b.mark)
		return nil
	}
	h.calls = append(h.calls, h.self+": "+what)
	if what != "ls" && (b.is.Name != h.self || b.is.Cluster != "prod" || !bytes.Equal(b.is.CA, ourCA)) {
		h.harm = append(h.harm, what+" on a stranger")
	}
	_, away := h.records[h.self]
	switch what {
	case "unmark":
		b.mark = ""
	case "run":
		if b.runs++; !away || !b.stops.IsZero() {
			h.harm = append(h.harm, "the command ran on "+h.self+" in service, or during its shutdown")
		}
		if io.WriteString(c.Stdout, "1 upgraded\x1b[2J\nno newline"); b.commandFails {
			return &remote.ExitError{Code: 100}
		}
	case "reboot":
		args := c.Args[len(c.Args)-4:]
		if args[1] != fmt.Sprint("boot", b.boots) {
			return nil
		}
		if other := h.needed(h.self); !away || other != "" {
			h.harm = append(h.harm, fmt.Sprintf("%s went down in service, or beside %q", h.self, other))
		}
		if b.mark = args[3]; b.stops.IsZero() {
			b.stops, b.start = time.Now().Add(shutdownTakes), time.Now().Add(bootTakes)
		}
	default:
		if err := h.maintenance(ctx, what, c); err != nil {
			var stderr strings.Builder
			exitcode.PrintJSON(io.MultiWriter(c.Stderr, &stderr), err)
			return &remote.ExitError{Code: exitcode.Of(err), Stderr: stderr.String()}
		}
	}
	return nil
}

func (h host) maintenance(ctx context.Context, what string, c remote.Command) error {
	verb, name, _ := strings.Cut(what, " ")
	reason, away := h.records[name]
	switch verb {
	case "ls":
		var all []status.Maintenance
		for name := range h.boxes {
			m := status.Maintenance{Machine: name}
			if reason, away := h.records[name]; away {
				m.State, m.Reason = status.ReadyToGo, reason
			}
			all = append(all, m)
		}
		return json.NewEncoder(c.Stdout).Encode(map[string]any{"cluster": h.name, "machines": all, "revoked": h.revoked})
	case "begin":
		if other := h.needed(name); other != "" {
			return exitcode.Errorf(exitcode.Refused, "%s may not go down: %s is away", name, other).WithHint("hactl status")
		}
		if !away {
			h.records[name] = strings.TrimPrefix(c.Args[slices.Index(c.Args, "begin")+2], "--reason=")
		}
		if !slices.Contains(c.Args, roster.LapseEnv) {
			h.harm = append(h.harm, "a lost connection would leave "+name+" in maintenance")
		}
		h.mostAway = max(h.mostAway, len(h.records))
		fmt.Fprintln(c.Stderr, "claim: "+name+" is in maintenance")
	case "end":
		if !slices.Contains(c.Args, "HACTL_WAIT_FOR_WORKLOADS=true") {
			h.harm = append(h.harm, "nobody waited for the pods of "+name)
		}
		if !c.Outlives {
			h.harm = append(h.harm, "a lost connection would leave "+name+" in maintenance")
		}
		if away && !strings.HasPrefix(reason, ownReason) {
			h.harm = append(h.harm, "somebody's maintenance of "+name+" was ended")
		}
		if !h.boxes[name].stops.IsZero() && h.boxes[name].up() {
			h.harm = append(h.harm, name+" was put into service on its way down")
		}
		if away && !h.boxes[name].serves() {
			h.mu.Unlock()
			sleep.For(ctx, 10*time.Minute)
			h.mu.Lock()
		}
		if away && !h.boxes[name].serves() {
			return exitcode.Errorf(exitcode.TimedOut, "still waiting: the API server of %s is not ready", name)
		}
		delete(h.records, name)
	}
	return nil
}
