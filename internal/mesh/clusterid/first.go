package clusterid

import (
	"sync"
	"time"
)

// First returns a Pin for a client that is not told its cluster: it stays with the one that answers
// first. If only others have answered for as long as timeout, it takes that for a restore or a
// recovery, and begins again.
func First(timeout time.Duration) Pin {
	var (
		mu      sync.Mutex
		id      string
		refused time.Time // the first refusal since the last answer; zero: none
	)
	return Pin{
		ID: func() string {
			mu.Lock()
			defer mu.Unlock()
			return id
		},
		Answered: func(is string) {
			mu.Lock()
			defer mu.Unlock()
			if id == "" || id == is {
				id, refused = is, time.Time{}
			}
		},
		Refused: func() {
			mu.Lock()
			defer mu.Unlock()
			switch {
			case refused.IsZero():
				refused = time.Now()
			case time.Since(refused) >= timeout:
				id, refused = "", time.Time{}
			}
		},
	}
}
