//go:build lab

package packages

import (
	"strings"
	"time"
)

// The guestbook's namespace is deleted, and one command at the desk brings it back with its data. Nothing
// is prepared, besides addons.storage.keepDeleted.
func (j *journey) undelete(s site) {
	desk := func(script string) string {
		s.t.Helper()
		return s.must("desk", atDesk(script))
	}
	const entry = "signed just before the deletion"
	j.sign(s, entry)
	desk("kubectl delete namespace guestbook --timeout=5m")
	if out := desk("hactl backup history -n guestbook"); !strings.Contains(out, "deleted   guestbook         deployment/store") {
		s.t.Errorf("the history lacks the deletion:\n%s", out)
	}
	s.says("desk", atDesk("hactl status || true"), "deleted volumes: ")
	began := time.Now()
	s.t.Log(desk("hactl undelete --yes namespace/guestbook"))
	took := time.Since(began)
	j.shows(s, entry)
	s.t.Logf("measure: undelete: %.1fs; from the command to a guestbook that answers with its data: %.1fs", took.Seconds(), time.Since(began).Seconds())
}
