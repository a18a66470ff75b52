package manifest

import (
	"fmt"
	"strings"
)

// A Fault is something wrong, or worth a warning, at one place of the input.
type Fault struct {
	File    string `json:"file"`
	Line    int    `json:"line,omitempty"` // from 1; 0: the whole file
	Message string `json:"message"`
}

// String is "file:line: message".
func (f Fault) String() string { return place(f.File, f.Line) + ": " + f.Message }

func place(file string, line int) string {
	if line == 0 {
		return file
	}
	return fmt.Sprintf("%s:%d", file, line)
}

// Faults is the error of input that is refused, in the order of the input.
type Faults []Fault

// shownFaults keeps the answer to a wrong directory within a few screens.
const shownFaults = 50

// Error has a line for each fault.
func (fs Faults) Error() string {
	var lines []string
	for _, f := range fs[:min(len(fs), shownFaults)] {
		lines = append(lines, f.String())
	}
	if more := len(fs) - shownFaults; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(lines, "\n")
}
