package mesh

import (
	"io"
	"log"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/hactl/hactl/internal/base/logging"
)

// repeatAfter is how long lines of one kind are left out after the first. Otherwise packets
// with a wrong key, or a peer that is down, would fill the log.
const repeatAfter = time.Minute

// line counts the lines of one kind.
type line struct {
	at      time.Time // when it was last logged
	skipped int       // how many have been left out since
}

// variableParts matches the parts, numbers and addresses, that differ between lines of one kind.
var variableParts = regexp.MustCompile(`[0-9a-fA-F.:\[\]]*[0-9][0-9a-fA-F.:\[\]]*`)

// libraryLogger returns memberlist's logger. It passes on warnings and errors, each kind once a
// minute, and the rest at the level debug. It calls trouble for each warning and error. For quiet,
// see Config.
func libraryLogger(l *slog.Logger, trouble func(), quiet bool) *log.Logger {
	return log.New(&deduplicator{
		logger: l, trouble: trouble, quiet: quiet, now: time.Now, next: logging.Std(l), lines: map[string]line{},
	}, "", 0)
}

// silencer ends memberlist's log and events with its transport: Shutdown does not wait for a probe under way,
// which would then complain of the closed socket.
type silencer struct {
	memberlist.NodeAwareTransport
	log    *log.Logger
	events *events
}

func (s silencer) Shutdown() error {
	s.log.SetOutput(io.Discard)
	s.events.end()
	return s.NodeAwareTransport.Shutdown()
}

type deduplicator struct {
	logger  *slog.Logger
	trouble func()
	quiet   bool
	now     func() time.Time
	next    *log.Logger

	mu    sync.Mutex
	lines map[string]line // by kind
}

var severe = regexp.MustCompile(`^\[(ERR|ERROR|WARN)\] `)

// portCheckLine is what memberlist logs for a connection without a label. Masters open such connections, and
// send nothing, to find out whether a firewall closes each other's ports.
const portCheckLine = `[ERR] memberlist: discarding stream with unacceptable label "":`

// Write passes one line on, or counts it as left out.
func (d *deduplicator) Write(p []byte) (int, error) {
	text := string(p)
	if strings.HasPrefix(text, portCheckLine) {
		text = "[DEBUG]" + strings.TrimPrefix(text, "[ERR]")
	}
	if !severe.MatchString(text) {
		if i := len("[INFO] "); len(text) > i && text[:i] == "[INFO] " {
			text = "[DEBUG] " + text[i:] // this program logs the same events itself
		}
		d.next.Print(text)
		return len(p), nil
	}
	d.trouble()
	show, skipped := d.note(variableParts.ReplaceAllString(text, "#"))
	if !show {
		return len(p), nil
	}
	if d.quiet {
		text = severe.ReplaceAllString(text, "[DEBUG] ")
	}
	d.next.Print(text)
	if skipped > 0 {
		d.logger.Debug("lines like the last were left out", "count", skipped)
	}
	return len(p), nil
}

// note counts a line of one kind. It returns whether to log the line, and how many were left
// out since the last one that was logged.
func (d *deduplicator) note(kind string) (show bool, skipped int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.now()
	l, known := d.lines[kind]
	show, skipped = !known || now.Sub(l.at) >= repeatAfter, l.skipped
	if show {
		l = line{at: now}
	} else {
		l.skipped++
	}
	if len(d.lines) > 1000 { // anyone who can send packets can cause new kinds
		clear(d.lines)
	}
	d.lines[kind] = l
	return show, skipped
}
