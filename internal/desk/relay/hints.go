package relay

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/hactl/hactl/internal/config"
)

// Hints adapts the commands that a master suggests to the administrator's machine. Those for an unknown machine
// stay as they are. It may be used concurrently.
type Hints struct {
	Flags    string   // select the cluster, such as "--context prod"; empty: none can
	Relayed  []string // the commands that take them, such as "upgrade apply"
	OnMaster []string // those that only work on the cluster's machines

	Machines []config.Machine
	Via      string // the machine that suggests the commands; empty: unknown
	File     string // cluster.yaml; empty: unknown

	mu     sync.Mutex
	needed []string
}

var (
	command = regexp.MustCompile(`\bhactl( [a-z][a-z-]*)+`)
	// A place applies up to the next semicolon if it precedes a command, and to that alone if it follows.
	placeBefore = regexp.MustCompile(`\b(on [^;:]+:|ssh -t) [^;]*$`)
	placeAfter  = regexp.MustCompile(`^[^;,.]*( there\b| on (it|a|each|every|another|that)\b| --(root|identity|kubeconfig|context|help)\b)`)
)

// Adapt returns a line whose commands can be typed here.
func (h *Hints) Adapt(line string) string {
	var b strings.Builder
	line, copied := h.fromHere(line), 0
	for at := 0; ; {
		found := command.FindStringIndex(line[at:])
		if found == nil {
			return b.String() + line[copied:]
		}
		begin, words := at+found[0], line[at+found[0]+len("hactl "):at+found[1]]
		at = begin + len("hactl ")
		relayed, onMaster := firstWords(h.Relayed, words), firstWords(h.OnMaster, words)
		at += len(relayed + onMaster)
		switch {
		case placeBefore.MatchString(line[:begin]), placeAfter.MatchString(line[at:]):
		case relayed != "" && h.Flags != "":
			b.WriteString(line[copied:at] + " " + h.Flags)
			copied = at
		case relayed+onMaster != "":
			h.need("hactl " + relayed + onMaster)
		}
	}
}

// firstWords returns the command with which words begin; empty: none.
func firstWords(commands []string, words string) string {
	if i := slices.IndexFunc(commands, func(c string) bool { return strings.HasPrefix(words+" ", c+" ") }); i >= 0 {
		return commands[i]
	}
	return ""
}

func (h *Hints) need(command string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.Contains(h.needed, command) {
		h.needed = append(h.needed, command)
	}
}

// Note names the commands that Adapt has seen, and that cannot be typed here; empty: there was none.
func (h *Hints) Note() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.needed) == 0 {
		return ""
	}
	return "type " + strings.Join(h.needed, " and ") + " on a machine of the cluster"
}

// Writer adapts text on its way to w. Close writes a last line that has no end.
func (h *Hints) Writer(w io.Writer) io.WriteCloser { return &adapter{hints: h, w: w} }

type adapter struct {
	hints *Hints
	w     io.Writer
	rest  []byte
}

func (a *adapter) Write(p []byte) (int, error) {
	a.rest = append(a.rest, p...)
	if bytes.HasSuffix(a.rest, []byte("[y/N] ")) { // a question waits within its line
		return len(p), a.Close()
	}
	return len(p), a.pass(bytes.LastIndexByte(a.rest, '\n') + 1)
}

func (a *adapter) Close() error { return a.pass(len(a.rest)) }

func (a *adapter) pass(n int) error {
	var b strings.Builder
	for line := range bytes.Lines(a.rest[:n]) {
		b.WriteString(a.hints.Adapt(string(line)))
	}
	a.rest = a.rest[n:]
	_, err := io.WriteString(a.w, b.String())
	return err
}
