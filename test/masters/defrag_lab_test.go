//go:build lab

package masters

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// Every member is defragmented, as a unit in its sandbox, while clients write through every front
// door: another member answers for it, and no client is refused.
func TestDefragmentationUnderClients(t *testing.T) {
	m := shared(t)
	w := m.writer(t, three...)
	w.fill(t, 150)
	w.progress(t, "before")
	since := time.Now().Unix()
	t.Log(m.must(t, "m1", "etcd", "defrag"))
	w.progress(t, "afterwards")
	for _, n := range three {
		log := m.shell(t, n, fmt.Sprintf("journalctl --no-pager -o cat -u hactl-etcd --since @%d", since)).stdout
		if !strings.Contains(log, "another member served this one's clients while it was defragmented") {
			t.Errorf("%s: no other member answered its clients:\n%s", n, log)
		}
	}
	w.lost(t)
	m.kubectlOn(t, "m1", "delete", "configmaps", "-n", "kube-public", "-l", "filler", "--wait=false")
	if len(w.faults) > 0 { // a request that the end of the test cut off does not count
		t.Errorf("writes failed: %q", w.faults)
	}
}

// fill writes objects of nearly a megabyte each, so that a defragmentation takes some time.
func (w *writer) fill(t *testing.T, objects int) {
	t.Helper()
	for i := range objects {
		body, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "ConfigMap", "metadata": map[string]any{"name": fmt.Sprintf("large-%d", i), "labels": map[string]string{"filler": ""}},
			"data": map[string]string{"text": strings.Repeat("0123456789abcdef", 900<<10/16)}})
		must.Do(t, err)
		req := must.Get(http.NewRequestWithContext(t.Context(), http.MethodPost, w.doors[0]+"/api/v1/namespaces/kube-public/configmaps", bytes.NewReader(body)))(t)
		req.Header.Set("Content-Type", "application/json")
		must.Get(w.do(0, req, http.StatusCreated))(t)
	}
}
