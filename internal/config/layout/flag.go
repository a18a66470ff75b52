package layout

import (
	"errors"
	"regexp"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
)

// RootFlag returns " --root DIR", to be appended to a command in a hint, or "" without a Root.
func (l Layout) RootFlag() string {
	if l.Root == "" {
		return ""
	}
	return " --root " + plain.Word(l.Root)
}

// RootArgs returns the arguments that give another hactl process this layout.
func (l Layout) RootArgs() []string {
	if l.Root == "" {
		return nil
	}
	return []string{"--root", l.Root}
}

// acceptsRoot matches the commands in hints that take --root.
var acceptsRoot = regexp.MustCompile(`\bhactl (leave|reset|join|bootstrap|status|etcd member list)\b`)

// RootHints adds --root to the commands in err's hint, so that they work on the same files as the
// command that failed, and not on the machine's own.
func (l Layout) RootHints(err error) error {
	var coded *exitcode.Error
	if l.Root == "" || !errors.As(err, &coded) {
		return err
	}
	hint := acceptsRoot.ReplaceAllStringFunc(coded.Hint, func(command string) string { return command + l.RootFlag() })
	return exitcode.Errorf(coded.Code, "%w", err).WithHint("%s", hint)
}
