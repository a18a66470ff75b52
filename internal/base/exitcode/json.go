package exitcode

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"strings"
)

// FormatEnv is the environment variable with which a program asks hactl for its error as JSON: by
// setting it to "json". It is not a flag, because older releases would reject that.
const FormatEnv = "HACTL_ERROR_FORMAT"

// Reason tells apart failures that share an exit code. Like the codes, reasons are a contract.
type Reason string

// The reasons that docs/reference/exit-codes.md lists.
const (
	BackupBusy     Reason = "backup-busy"      // another master is making the backup, or has just made it
	BackupNotFound Reason = "backup-not-found" // every destination was listed, and none has the backup
	NameInUse      Reason = "name-in-use"      // a node that is ready has the name of the joining worker
	TokenRefused   Reason = "token-refused"    // the cluster does not take the joining worker's token
)

// WithReason returns a copy of e with the reason.
func (e *Error) WithReason(r Reason) *Error {
	c := *e
	c.Reason = r
	return &c
}

// ReasonOf returns the reason of the first *Error in err's chain, or "".
func ReasonOf(err error) Reason {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Reason
	}
	return ""
}

// report is what PrintJSON writes.
type report struct {
	Error struct {
		Code    int    `json:"code"`
		Reason  Reason `json:"reason,omitempty"`
		Message string `json:"message"`
		Hint    string `json:"hint,omitempty"`
	} `json:"error"`
}

// PrintJSON is Print for programs: it writes err as one line of JSON, which Parse reads.
func PrintJSON(w io.Writer, err error) {
	if err == nil {
		return
	}
	var r report
	r.Error.Code, r.Error.Message = Of(err), strings.TrimSpace(err.Error())
	r.Error.Reason, r.Error.Hint = ReasonOf(err), HintOf(err)
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(r) // there is nowhere else to report it
}

// Parse returns the error of a command that was run with FormatEnv and has exited with code. If
// stderr has no error as JSON, because the command is of an older release or was never started,
// all of stderr is the message. It is not interpreted, so there is neither a reason nor a hint.
func Parse(code int, stderr []byte) *Error {
	var r report
	for line := range bytes.Lines(stderr) { // the last one counts; systemd-run or ssh may add lines after it
		var found report
		if json.Unmarshal(line, &found) == nil && found.Error.Code == code {
			r = found
		}
	}
	if r.Error.Code == OK {
		return Errorf(code, "%s", cmp.Or(string(bytes.TrimSpace(stderr)), "failed without a message"))
	}
	return &Error{Code: code, Err: errors.New(r.Error.Message), Hint: r.Error.Hint, Reason: r.Error.Reason}
}
