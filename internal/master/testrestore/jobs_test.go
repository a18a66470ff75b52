package testrestore

import (
	"fmt"
	"testing"
	"time"
)

func TestWhatRunsAgain(t *testing.T) {
	now := time.Date(2026, 6, 2, 12, 30, 0, 0, time.UTC)
	for _, c := range []struct {
		resource, spec, status string
		named                  int
	}{
		{"cronjobs", `"schedule": "0 12 * * *"`, `"lastScheduleTime": "2026-06-01T12:00:00Z"`, 1},
		{"cronjobs", `"schedule": "0 12 * * *"`, `"lastScheduleTime": "2026-06-02T12:00:00Z"`, 0},
		{"cronjobs", `"schedule": "0 12 * * *", "suspend": true`, "", 0},
		{"cronjobs", `"schedule": "0 12 * * *", "startingDeadlineSeconds": 60`, "", 0},
		{"cronjobs", `"schedule": "0 12 * * *", "startingDeadlineSeconds": 3600`, "", 1},
		{"cronjobs", `"schedule": "0 13 2 6 *"`, "", 0},
		{"cronjobs", `"schedule": "0 13 2 6 *", "timeZone": "Asia/Tokyo"`, "", 1},
		{"cronjobs", `"schedule": "0 0 31 2 *"`, "", 0},
		{"cronjobs", "unreadable", "", 1},
		{"jobs", "", `"active": 1`, 1},
		{"jobs", `"suspend": true`, "", 0},
		{"jobs", "", `"conditions": [{"type": "Complete", "status": "True"}]`, 0},
		{"jobs", "", `"conditions": [{"type": "Failed", "status": "True"}]`, 0},
		{"example.org/jobs", "", "", 0},
	} {
		var r Repeats
		r.add(c.resource+"/shop/x", fmt.Appendf(nil, `{"kind": "X", "metadata": {"creationTimestamp": "2026-05-01T00:00:00Z"}, "spec": {%s}, "status": {%s}}`, c.spec, c.status), now)
		if len(r.CronJobs)+len(r.Jobs) != c.named {
			t.Errorf("%+v: %+v", c, r)
		}
	}
}

func TestWhoseOperatorsContinueFromAnOldStatus(t *testing.T) {
	var r Repeats
	for _, version := range []string{"db.example.com/v1", "db.example.com/v1", "apps/v1"} {
		r.add("persistentvolumeclaims/shop/x", fmt.Appendf(nil, `{"kind": "X", "metadata": {"namespace": "shop",
			"ownerReferences": [{"apiVersion": %q, "kind": "Cluster", "name": "%.2[1]s", "controller": true}]}}`, version), time.Time{})
	}
	r.add("persistentvolumeclaims/shop/x", []byte("unreadable"), time.Time{})
	const annotated = `{"apiVersion": "v1", "kind": %q, "metadata": {"namespace": "shop", "name": "pg", "annotations": {%q: "now"}}}`
	r.add("services/endpoints/shop/pg", fmt.Appendf(nil, annotated, "Endpoints", "renewTime"), time.Time{})
	r.add("services/specs/shop/pg", fmt.Appendf(nil, annotated, "Service", "renewTime"), time.Time{})
	r.add("configmaps/shop/pg", fmt.Appendf(nil, annotated, "ConfigMap", "other"), time.Time{})
	if got := fmt.Sprint(r.Operated); got != "[Cluster shop/db Endpoints shop/pg]" {
		t.Error(got)
	}
}
