package kube

import (
	"encoding/json"
	"strconv"
	"strings"
)

// LastWords returns the reason why one of Kubernetes' binaries exited, from all of its output. In
// a line such as
//
//	E1219 18:02:03.219216 4168 run.go:72] "command failed" err="no such thing"
//
// it is the error, and likewise in JSON logs. Before logging has started, it is what follows
// "Error: ", otherwise the last line.
func LastWords(out string) string {
	out = strings.TrimSpace(out)
	last := out[strings.LastIndexByte(out, '\n')+1:]
	var entry struct {
		Err string `json:"err"`
	}
	if json.Unmarshal([]byte(last), &entry) == nil && entry.Err != "" {
		return entry.Err
	}
	if why := loggedError(after(out, `"command failed" err=`)); why != "" {
		return why
	}
	if why := strings.TrimSpace(after(out, "Error: ")); why != "" {
		return why
	}
	return last
}

// loggedError parses a value in klog's text format: quoted, or between < and > if it has several
// lines.
func loggedError(value string) string {
	if lines, several := strings.CutPrefix(value, "<"); several {
		text, _, _ := strings.Cut(lines, "\n >")
		return strings.Join(strings.Fields(text), " ")
	}
	quoted, err := strconv.QuotedPrefix(value)
	if err != nil {
		return ""
	}
	text, err := strconv.Unquote(quoted)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(text)
}

// after returns what follows the last sep; empty if there is none.
func after(s, sep string) string {
	i := strings.LastIndex(s, sep)
	if i < 0 {
		return ""
	}
	return s[i+len(sep):]
}
