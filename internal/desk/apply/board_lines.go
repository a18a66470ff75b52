package apply

import (
	"regexp"
	"strings"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/relay"
)

// kind is what a line from a machine means to the user. It is read from the words, because the machine may
// have an older hactl.
type kind int

const (
	routine     kind = iota // shown while it is current, after a failure, and with -v
	blank                   // ends a paragraph
	omitted                 // of no use at the desk
	warning                 // always shown
	warningRest             // a further, indented line of the warning
	notice                  // like a warning, but all of its paragraph belongs to it
	noticeRest
)

var (
	elapsed = regexp.MustCompile(`^ *\d+\.\ds  `) // as steps.Runner prints it
	// Errors are listed at the end, and apply has its own advice on how to go on.
	omittedLine = regexp.MustCompile(`^(\{"error":|\S+ is a (master|spare) of cluster .* Try:$|Next, once all masters are back)`)
	noticeLine  = regexp.MustCompile(`^(WARNING|Nothing was restored|Not taken back):`)
	warningLine = regexp.MustCompile(`\b(warning|WARN)\b|: not checked: |\bnot hactl's|is no node yet|wait for its serving certificate`)
	numbers     = regexp.MustCompile(`[0-9a-f]*[0-9][0-9a-f.]*`)
)

// kindOf takes the kind of the line before.
func kindOf(line string, before kind) kind {
	timed := elapsed.MatchString(line)
	indented := !timed && strings.HasPrefix(line, " ")
	inWarning := before == warning || before == warningRest
	inNotice := before == notice || before == noticeRest
	switch {
	case strings.TrimSpace(line) == "":
		return blank
	case omittedLine.MatchString(line), indented && before == omitted:
		return omitted
	case noticeLine.MatchString(line):
		return notice
	case warningLine.MatchString(line) && !strings.Contains(line, "  try: "):
		return warning
	case indented && inWarning:
		return warningRest
	case !timed && inNotice:
		return noticeRest
	}
	return routine
}

// bare returns a line without its time and indentation.
func bare(line string) string { return strings.TrimSpace(elapsed.ReplaceAllString(line, "")) }

// withoutNumbers is the same for lines that differ only in sizes, addresses and other numbers.
func withoutNumbers(line string) string { return numbers.ReplaceAllString(bare(line), "0") }

// forItsMachine matches the commands in a machine's hint that examine it.
var forItsMachine = regexp.MustCompile(`(^|; |try: )(journalctl |systemctl |hactl status(?:;|$))`)

// fromDesk returns a machine's hint as it is typed here. A new cluster has no context yet, so it takes ssh.
func fromDesk(machines []config.Machine, machine, hint string) string {
	placed := forItsMachine.ReplaceAllString(hint, "${1}on "+machine+": $2")
	return (&relay.Hints{Machines: machines}).Adapt(placed)
}
