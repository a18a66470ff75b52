package remote

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
)

// mark separates what belongs to a command from what precedes it: on its input, a password that sudo
// did not read; on its output, whatever the login shell printed.
const mark = "hactl-begins"

const (
	// greeting reports how to become root, with what sudo says without a password, and then holds the connection open.
	greeting = `echo ` + mark + `; if [ "$(id -u)" = 0 ]; then echo root; elif ! command -v sudo >/dev/null; then echo none; ` +
		`elif said=$(LC_ALL=C sudo -k -n sh -c : </dev/null 2>&1); then echo free; else set -f; echo password $said; fi; exec cat >/dev/null`

	// LOGIN_UMASK is for the user's own commands.
	prologue = `while IFS= read -r l || exit 1; [ "$l" != ` + mark + ` ]; do :; done; echo ` + mark + `; ` +
		`export LOGIN_UMASK="$(umask)"; umask 022; export PATH="$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/sbin"; `
	// direct gives the command the rest of the input.
	direct = prologue + `exec "$@"`

	// background starts the command as $p, with one line of the input. Descriptor 3 has the rest.
	background = `IFS= read -r l; exec 3<&0; { [ -z "$l" ] || printf '%s\n' "$l"; } | "$@" 3<&- & p=$!; `
	// awaitCommand exits as $p does, and ends the processes $w that watch it.
	awaitCommand = `wait $p; c=$?; kill $w 2>/dev/null; exit $c`
)

// tethered gives the command one line, and ends it when the input ends or, with a lease, has been silent for so long.
func tethered(lease time.Duration) string {
	wait := `read -r l <&3`
	if lease > 0 {
		wait = fmt.Sprintf(`while [ -n "$(timeout %g head -n 1 <&3)" ]; do :; done`, lease.Seconds())
	}
	return prologue + background + `{ ` + wait + `; kill $p; } >/dev/null 2>&1 & w=$!; ` + awaitCommand
}

// outliving gives the command one line, and ends the command at a second line, or once the directory, if any, is gone.
// The lock on the directory lasts as long as the command.
func outliving(dir string) string {
	const start = background + `{ read -r l <&3 && kill $p; } >/dev/null 2>&1 4<&- & w=$!; `
	if dir == "" {
		return prologue + start + awaitCommand
	}
	return prologue + `d=` + commandLine(dir) + `; mkdir -p -m 700 "$d"; exec 4<"$d"; ` +
		`flock -n 4 || { echo "waiting for a command of an interrupted run" >&2; flock 4; }; ` + start +
		`{ while [ -d "$d" ]; do sleep 1; done; kill $p; } >/dev/null 2>&1 4<&- & w="$w $!"; ` + awaitCommand
}

// quoter keeps backslashes outside the quotes, where fish reads them as sh does.
var quoter = strings.NewReplacer(`'`, `'\''`, `\`, `'\\'`)

// commandLine returns the text that a login shell splits into args.
func commandLine(args ...string) string {
	words := make([]string, len(args))
	for i, a := range args {
		words[i] = "'" + quoter.Replace(a) + "'"
	}
	return strings.Join(words, " ")
}

// afterMark passes on what follows the mark's line.
type afterMark struct {
	w      io.Writer
	seen   bool
	before []byte
}

func (a *afterMark) Write(p []byte) (int, error) {
	rest := p
	if !a.seen {
		all := slices.Concat(a.before, p)
		_, rest, a.seen = bytes.Cut(all, []byte(mark+"\n"))
		if !a.seen {
			a.before = all[max(0, len(all)-len(mark)):]
		}
	}
	if len(rest) > 0 {
		if _, err := a.w.Write(rest); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// tail keeps the end of what is written to it.
type tail struct {
	mu   sync.Mutex
	text []byte
}

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-16<<10):]
	return len(p), nil
}

func (t *tail) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.text)
}
