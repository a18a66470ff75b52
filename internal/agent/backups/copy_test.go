package backups

import (
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup/ledger"
)

func TestCopyDue(t *testing.T) {
	now := time.Now()
	own := ledger.Place{URL: "dir:///b", Newest: "new", Revision: 2, OwnDisk: true}
	bucket, failing := ledger.Place{URL: "s3://b", Newest: "new", Revision: 2}, ledger.Place{URL: "s3://b", Newest: "old", Revision: 1}
	for name, c := range map[string]struct {
		places []ledger.Place
		last   *copyAttempt
		want   bool
	}{
		"no backup yet":       {nil, nil, false},
		"after a start":       {[]ledger.Place{own}, nil, true},
		"a new backup":        {[]ledger.Place{own}, &copyAttempt{"old", now, false}, true},
		"copied":              {[]ledger.Place{own}, &copyAttempt{"new", now.Add(-time.Hour), false}, false},
		"just failed":         {[]ledger.Place{own}, &copyAttempt{"new", now, true}, false},
		"failed a while ago":  {[]ledger.Place{own}, &copyAttempt{"new", now.Add(-copyRetryAfter), true}, true},
		"a bucket has it":     {[]ledger.Place{own, bucket}, nil, false},
		"the bucket lacks it": {[]ledger.Place{own, failing}, nil, true},
	} {
		if got := copyDue(ledger.State{Places: c.places}, c.last, now); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
