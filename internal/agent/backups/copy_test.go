package backups

import (
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup/ledger"
)

func TestCopyDue(t *testing.T) {
	now := time.Now()
	own := ledger.Destination{URL: "dir:///b", Newest: "new", Revision: 2, OwnDisk: true}
	bucket, failing := ledger.Destination{URL: "s3://b", Newest: "new", Revision: 2}, ledger.Destination{URL: "s3://b", Newest: "old", Revision: 1}
	for name, c := range map[string]struct {
		places []ledger.Destination
		last   *copyAttempt
		want   bool
	}{
		"no backup yet":       {nil, nil, false},
		"after a start":       {[]ledger.Destination{own}, nil, true},
		"a new backup":        {[]ledger.Destination{own}, &copyAttempt{"old", now, false}, true},
		"copied":              {[]ledger.Destination{own}, &copyAttempt{"new", now.Add(-time.Hour), false}, false},
		"just failed":         {[]ledger.Destination{own}, &copyAttempt{"new", now.Add(-179 * time.Second), true}, false},
		"failed a while ago":  {[]ledger.Destination{own}, &copyAttempt{"new", now.Add(-3 * time.Minute), true}, true},
		"a bucket has it":     {[]ledger.Destination{own, bucket}, nil, false},
		"the bucket lacks it": {[]ledger.Destination{own, failing}, nil, true},
	} {
		if got := copyDue(ledger.State{Destinations: c.places}, c.last, now); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
