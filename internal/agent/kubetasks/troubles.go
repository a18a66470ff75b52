package kubetasks

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/status"
)

// Troubles are the agent's tasks in Kubernetes that fail, for hactl status.
type Troubles struct {
	mu     sync.Mutex
	byTask map[string]status.WatchNotice
}

// trouble is an error with facts for its notice.
type trouble struct {
	error
	facts status.NoticeFacts
}

// set records the task's last result; nil: it works.
func (t *Troubles) set(task, code string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		delete(t.byTask, task)
		return
	}
	n := status.WatchNotice{Name: task, Code: code, Text: err.Error(), Since: time.Now()}
	if known, ok := errors.AsType[trouble](err); ok {
		n.NoticeFacts = known.facts
	}
	if old, ok := t.byTask[task]; ok {
		n.Since = old.Since
	}
	if t.byTask == nil {
		t.byTask = map[string]status.WatchNotice{}
	}
	t.byTask[task] = n
}

// admission records whether the cluster's contents are why the task has returned err, and returns
// err. Other errors come from parts that the status reports anyway.
func (t *Troubles) admission(task string, err error) error {
	if apiclient.ObstacleOf(err) != nil {
		t.set(task, status.CodeAdmissionBlocked, err)
	} else {
		t.set(task, "", nil)
	}
	return err
}

// Notices returns the current troubles, for status.
func (t *Troubles) Notices() []status.WatchNotice {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []status.WatchNotice
	for _, task := range slices.Sorted(maps.Keys(t.byTask)) {
		all = append(all, t.byTask[task])
	}
	return all
}
