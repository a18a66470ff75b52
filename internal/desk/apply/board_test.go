package apply

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/desk/apply/plan"
)

// terminal understands what a screen may send, and fails the test at anything else.
type terminal struct {
	t             *testing.T
	columns, rows int

	mu       sync.Mutex
	lines    []string // also those that have scrolled out
	x, y     int
	clips    bool
	received int
}

var token = regexp.MustCompile(`(?s)\x1b\[(A|K|J|\?7[hl])|.`)

func (v *terminal) Write(p []byte) (int, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.received += len(p)
	for _, c := range token.FindAllString(string(p), -1) {
		if c == "\n" || v.x >= v.columns && !v.clips && c == plain.Line(c) {
			v.x, v.y = 0, v.y+1
		}
		for len(v.lines) <= v.y {
			v.lines = append(v.lines, "")
		}
		switch c {
		case "\n":
		case "\r":
			v.x = 0
		case "\x1b[A":
			v.y = max(v.y-1, len(v.lines)-v.rows, 0)
		case "\x1b[J", "\x1b[K":
			if v.x == 0 {
				v.lines[v.y] = ""
			}
			if c == "\x1b[J" {
				v.lines = v.lines[:v.y+1]
			}
		case "\x1b[?7l", "\x1b[?7h":
			v.clips = c == "\x1b[?7l"
		default:
			if c != plain.Line(c) {
				v.t.Errorf("the terminal got %q", c)
			}
			if v.x < v.columns {
				v.lines[v.y] += c
			}
			if v.x++; c == "世" {
				v.x++
			}
		}
	}
	return len(p), nil
}

// look returns the lines after the next frame.
func (v *terminal) look() []string {
	time.Sleep(framePause)
	synctest.Wait()
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.clips {
		v.t.Error("the terminal is left without wrapping")
	}
	return slices.Clone(v.lines[:v.y])
}

func (v *terminal) want(lines ...string) {
	v.t.Helper()
	if got := v.look(); !slices.Equal(got, lines) {
		v.t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(lines, "\n"))
	}
}

func onTerminal(t *testing.T, columns, rows int) (*board, *terminal) {
	v := &terminal{t: t, columns: columns, rows: rows}
	return &board{w: plain.Messages(v), width: 2, screen: &screen{out: v, size: func() (int, int) { return columns, rows }}}, v
}

func TestEachMachineHasALiveLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, v := onTerminal(t, 24, 10)
		m1, m2 := b.of("m1"), b.of("m2")
		io.WriteString(m1, "early\n") // while the user may be asked
		b.live()
		io.WriteString(m2, "a\x1b[2J\r\u009bb\n")
		io.WriteString(m1, strings.Repeat("世", 30)+"\n")
		v.want("m1  early", "m1  "+strings.Repeat("世", 10), "m2  a [2J  b")
		before := v.received
		if v.look(); v.received != before {
			t.Error("a frame without a change")
		}

		io.WriteString(m1, "warning: swap is on, which is long\n  try: swapoff\nnext\n")
		stay := []string{"m1  early", "m1  warning: swap is on,", " which is long", "m1    try: swapoff"}
		v.want(append(stay, "m1  next", "m2  a [2J  b")...)

		b.finished(plan.Task{Machine: "m2", About: "install"}, nil, false)
		b.stageEnded()
		io.WriteString(m2, "why\nit failed\n")
		b.finished(plan.Task{Machine: "m2", About: "join"}, io.EOF, false)
		b.finished(plan.Task{Machine: "m1", About: "join"}, nil, false)
		b.stageEnded()
		b.endLive()
		io.WriteString(m1, "late\n")
		v.want(append(stay, "m2  done: install (0s)", "m2  why", "m2  it failed", "m2  failed: join", "m1  done: join (0s)", "m1  late")...)
	})
}

func TestMoreMachinesThanRows(t *testing.T) {
	for _, rows := range []int{2, 24} {
		synctest.Test(t, func(t *testing.T) {
			b, v := onTerminal(t, 80, rows)
			b.live()
			io.WriteString(b.of("m1"), "slow\n")
			for i := 1; i < 500; i++ {
				io.WriteString(b.of(fmt.Sprint("w", i)), "joining\n")
			}
			if got := v.look(); len(got) != rows-1 || got[rows-2] != fmt.Sprintf("and %d more at work", 502-rows) {
				t.Errorf("%d rows: %q", rows, got)
			}
			for i := 1; i < 500; i++ {
				b.finished(plan.Task{Machine: fmt.Sprint("w", i), About: "join"}, nil, false)
			}
			v.want("m1  slow")
			b.stageEnded()
			b.endLive()
			v.want("w1, w2, w3 and 496 more  done: join (0s)")
		})
	}
}

func TestAFailingUnitIsShownWithACommandForTheDesk(t *testing.T) {
	const hint, want = "journalctl -u kubelet -n 50", "try: ssh -t -l me -- 10.0.0.11 sudo journalctl -u kubelet -n 50"
	cluster := clusterOf(t, "masters: [{name: m1, address: 10.0.0.11}], ssh: {user: me}")
	var out strings.Builder
	b := newBoard(&out, cluster, false)
	b.live()
	fmt.Fprintf(b.of("m1"), "   3.0s  warning: kubelet keeps failing: swap is on\n           try: %s\n   3.1s  hactl-lb is active\n", hint)
	b.endLive()
	if out.String() != "m1  warning: kubelet keeps failing: swap is on\nm1    "+want+"\n" {
		t.Error(&out)
	}
	err := newResult(Config{Desired: plan.Desired{Cluster: cluster}}).fail(fault("m1", exitcode.Errorf(exitcode.Unhealthy, "it fails").WithHint(hint)))
	if !strings.HasSuffix(err.Error(), want) {
		t.Error(err)
	}
}

func TestHintsDuringAWaitAreAdapted(t *testing.T) {
	var out strings.Builder
	b := newBoard(&out, clusterOf(t, "masters: [{name: m1, address: 10.0.0.11}]"), true)
	b.adapt = func(hint string) string { return hint + " --context staging" }
	fmt.Fprint(b.of("m1"), "warning: add-on shop is not ready\n    try: hactl volume restore\n")
	if !strings.Contains(out.String(), "try: hactl volume restore --context staging\n") {
		t.Error(&out)
	}
}
