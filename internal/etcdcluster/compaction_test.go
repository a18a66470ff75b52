package etcdcluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

// Clients wait while etcd compacts a part of its history, so the parts are small.
func TestHistoryIsCompactedInSteps(t *testing.T) {
	m := membertest.Sole(t)
	// etcd's own is 10 ms after 1,000 revisions, and zero means that.
	if c := m.Server().Cfg; c.CompactionSleepInterval == 0 || c.CompactionSleepInterval*1000 > 10*time.Millisecond*time.Duration(c.CompactionBatchLimit) {
		t.Errorf("a pause of %v after %d revisions makes compactions slower than etcd's", c.CompactionSleepInterval, c.CompactionBatchLimit)
	}
	cl := m.Client()
	const writes = 3*compactionBatch - 50
	for i := range writes {
		must.Get(cl.Put(t.Context(), fmt.Sprint(i), "v"))(t)
	}
	now := must.Get(cl.Get(t.Context(), "0"))(t)
	const steps = "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds"
	before := membertest.Observed(t, prometheus.DefaultGatherer, steps)
	must.Get(cl.Compact(t.Context(), now.Header.Revision, clientv3.WithCompactPhysical()))(t)
	if n := membertest.Observed(t, prometheus.DefaultGatherer, steps) - before; n < 3 {
		t.Errorf("%d writes were compacted in %d steps, want 3", writes, n)
	}
}
