package kube

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// LastWords returns the reason why one of Kubernetes' binaries exited, from all of its output. In
// a line such as
//
//	E1219 18:02:03.219216 4168 run.go:72] "command failed" err="no such thing"
//
// it is the error, and likewise in JSON logs; in a line of klog.Fatal, it is the message. Neither
// needs to be last, since other goroutines log until the process ends. Before logging has started,
// it is what follows "Error: ", otherwise the last line.
func LastWords(out string) string {
	out = strings.TrimSpace(out)
	lines := strings.Split(out, "\n")
	for _, line := range slices.Backward(lines) {
		var entry struct {
			Msg string `json:"msg"`
			Err string `json:"err"`
		}
		if json.Unmarshal([]byte(line), &entry) == nil && entry.Msg == "command failed" && entry.Err != "" {
			return entry.Err
		}
		if fatal := fatalLine.FindStringSubmatch(line); fatal != nil {
			return fatal[1]
		}
	}
	if why := loggedError(after(out, `"command failed" err=`)); why != "" {
		return why
	}
	if why := strings.TrimSpace(after(out, "Error: ")); why != "" {
		return why
	}
	return lines[len(lines)-1]
}

var fatalLine = regexp.MustCompile(`^F\d{4} [^\]]*\] (.+)`)

// loggedError parses a value in klog's text format: quoted, or between < and > if it has several
// lines.
func loggedError(value string) string {
	if lines, several := strings.CutPrefix(value, "<"); several {
		text, _, _ := strings.Cut(lines, "\n >")
		return strings.Join(strings.Fields(text), " ")
	}
	quoted, _ := strconv.QuotedPrefix(value) // both are empty if it is not quoted
	text, _ := strconv.Unquote(quoted)
	return strings.TrimSpace(text)
}

// after returns what follows the last sep; empty if there is none.
func after(s, sep string) string {
	_, rest, _ := strings.CutLast(s, sep)
	return rest
}
