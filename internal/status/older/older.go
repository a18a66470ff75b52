// Package older reads the wording of hactl 0.5.0 and before, which sent some facts only as text. It fills in the
// fields that later releases send, so that the judges of other packages do not parse a message.
//
// Those releases also read the same wording from newer ones. So it may not change while a cluster can mix them.
package older

import (
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/watchdog"
)

// CompleteWatchdog completes an agent's report, which may be nil.
func CompleteWatchdog(w *status.Watchdog) {
	if w == nil {
		return
	}
	for i := range w.Targets {
		if t := &w.Targets[i]; t.Held && t.Cause == "" { // hold (budget spent, 5 restarts within 10m0s)
			cause, detail, _ := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(t.Reason, "hold ("), ")"), ", ")
			t.Cause, t.Detail = watchdog.Reason(cause), detail
		}
	}
	for i := range w.Notices {
		if n := &w.Notices[i]; n.NoticeFacts == (status.NoticeFacts{}) {
			n.NoticeFacts = factsOf(n.Code, n.Text)
		}
	}
}

func factsOf(code, text string) (f status.NoticeFacts) {
	switch code {
	case status.CodeDiskLow:
		_, _ = fmt.Sscanf(text, "%d MiB of %d", &f.FreeMiB, &f.SizeMiB) // an error of the disk has no figures
	case status.CodePodAccess: // w1, w2
		f.Object, _, _ = strings.Cut(text, ", ")
	case status.CodeAPIServiceDown: // NAME (why), …
		f.Object, _, _ = strings.Cut(text, " ")
	case status.CodeServicesUnreachable: // NAMESPACE/NAME (why), …
		first, _, _ := strings.Cut(text, "), ")
		f.Object, _, _ = strings.Cut(first, " ")
		f.Refused = strings.Contains(first, "connection refused") && !strings.Contains(first, "dial unix")
	}
	return f
}

// KindOf returns the Kind of a worker's reason.
func KindOf(r status.Reason) string {
	switch {
	case r.Kind != "":
		return r.Kind
	case r.Code == status.CodeFrontDoor && strings.Contains(r.Text, "context deadline exceeded"):
		return status.KindTimeout
	case strings.HasPrefix(r.Text, "this machine has no certificate as a node"):
		return status.KindNoCertificate
	}
	return ""
}

// CompleteError gives the error of a command on another machine its Reason.
func CompleteError(e *exitcode.Error) *exitcode.Error {
	switch {
	case e.Reason != "", e.Code != exitcode.Refused:
	case strings.Contains(e.Error(), "which is ready: another machine"):
		return e.WithReason(exitcode.NameInUse)
	case strings.Contains(e.Error(), "does not take the token"):
		return e.WithReason(exitcode.TokenRefused)
	}
	return e
}

// LacksCommand reports whether err says that another machine's hactl does not know the command.
func LacksCommand(err error, command string) bool {
	return err != nil && strings.Contains(err.Error(), fmt.Sprintf("command %q", command))
}

// LacksFlag reports whether err says that another machine's hactl does not know the flag.
func LacksFlag(err error, flag string) bool {
	return exitcode.Of(err) == exitcode.Usage && strings.Contains(err.Error(), flag)
}

// IsOtherMember reports whether an agent's refusal stands for etcddata.ErrOtherMember.
func IsOtherMember(text string) bool {
	return strings.Contains(text, "the etcd data belongs to another member")
}
