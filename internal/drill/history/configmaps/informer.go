package configmaps

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/hactl/hactl/internal/drill/history"
)

// informerEvents is what an informer was told of the ConfigMaps that were written. It must have been told of
// each one once, in order.
type informerEvents struct {
	mu    sync.Mutex
	last  int64            // the newest revision that it has seen
	known map[string]int64 // by name, the revision of each
	wrong []string
}

// listed compares a list with what was told before it.
func (n *informerEvents) listed(version string, objects []*metav1.PartialObjectMetadata) {
	n.mu.Lock()
	defer n.mu.Unlock()
	listed := map[string]int64{}
	for _, o := range objects {
		if name, at := n.read(o); strings.HasPrefix(name, prefix) {
			listed[name] = at
		}
	}
	for name, at := range n.known {
		if listed[name] != at {
			n.wrong = append(n.wrong, fmt.Sprintf("%s was told of at revision %d, and is listed as of %s at %d", name, at, version, listed[name]))
		}
	}
	var err error
	if n.last, err = strconv.ParseInt(version, 10, 64); err != nil {
		n.wrong = append(n.wrong, err.Error())
	}
	n.known = listed
}

// changed is told of a change.
func (n *informerEvents) changed(kind watch.EventType, o *metav1.PartialObjectMetadata) {
	n.mu.Lock()
	defer n.mu.Unlock()
	name, at := n.read(o)
	if at <= n.last {
		n.wrong = append(n.wrong, fmt.Sprintf("%s %s at revision %d came after %d", name, kind, at, n.last))
	}
	n.last = at
	if strings.HasPrefix(name, prefix) {
		if kind != watch.Added {
			n.wrong = append(n.wrong, fmt.Sprintf("%s was %s, and nobody did that", name, kind))
		}
		n.known[name] = at
	}
}

func (n *informerEvents) read(o *metav1.PartialObjectMetadata) (name string, at int64) {
	at, err := revision(o)
	if err != nil {
		n.wrong = append(n.wrong, fmt.Sprintf("%s: %v", o.Name, err))
	}
	return o.Name, at
}

// judge compares what the informer was told with a later read. late is an error until it has been told
// of all of that.
func (n *informerEvents) judge(seen history.Seen) (wrong, late error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	all := slices.Clone(n.wrong)
	for name, at := range seen.Written {
		switch {
		case n.known[name] == at:
		case at <= n.last:
			all = append(all, fmt.Sprintf("the watch is at revision %d, and has not told of %s at %d", n.last, name, at))
		default:
			late = fmt.Errorf("the watch has not told of %s yet", name)
		}
	}
	if len(all) > 0 {
		wrong = errors.New(strings.Join(all, "\n"))
	}
	return wrong, late
}
