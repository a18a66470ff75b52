package reboot

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/plain"
)

// say prints a line about a machine, or about the cluster if there is none.
func (r *run) say(machine, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.Progress, "%6.1fs  %s: %s\n", time.Since(r.began).Seconds(), plain.Text(cmp.Or(machine, r.Cluster.Name)), plain.Line(text))
}

// lines passes a remote command's output on to say, line by line.
type lines struct {
	say    func(string)
	except string // lines that begin with this are dropped
	rest   []byte
}

const longestLine = 4096

func (r *run) lines(machine string) *lines {
	return &lines{say: func(text string) { r.say(machine, "| "+text) }}
}

func (l *lines) Write(p []byte) (int, error) {
	for _, b := range p {
		if b == '\n' || b == '\r' || len(l.rest) >= longestLine {
			l.flush()
		}
		if b != '\n' && b != '\r' {
			l.rest = append(l.rest, b)
		}
	}
	return len(p), nil
}

func (l *lines) flush() {
	text := string(bytes.TrimSpace(l.rest))
	excepted := l.except != "" && strings.HasPrefix(text, l.except)
	if text != "" && !excepted {
		l.say(text)
	}
	l.rest = l.rest[:0]
}
