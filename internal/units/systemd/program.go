package systemd

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/units"
)

// CommandUnit is the prefix of the units in which a master's agent runs hactl commands.
const CommandUnit = "hactl-run-"

// Confined returns the flags with which systemd-run gives a program the same sandbox as Render
// gives a unit. uses contains the program and the files that it reads because somebody named
// them.
func Confined(box Sandbox, uses ...string) ([]string, error) {
	r := &renderer{unit: "of systemd-run"}
	r.resources(box)
	r.confine(units.Unit{Exec: uses}, box, ThisMachine(0))
	if err := errors.Join(r.errs...); err != nil {
		return nil, fmt.Errorf("confine %s: %w", uses[0], err)
	}
	var flags []string
	for line := range strings.Lines(r.out.String()) {
		if !strings.HasPrefix(line, "#") {
			// Only unit files have specifiers.
			flags = append(flags, "--property="+strings.ReplaceAll(strings.TrimSuffix(line, "\n"), "%%", "%"))
		}
	}
	return flags, nil
}
