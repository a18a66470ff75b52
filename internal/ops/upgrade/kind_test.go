package upgrade

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// Masters of different releases share the record. Each text is what a release writes: this one must
// understand it, write it back unchanged, and write the same when it begins such a record itself.
func TestRecordsOfEveryRelease(t *testing.T) {
	const (
		began  = `"began":"2026-01-02T03:04:05Z"`
		pauses = `"canarySeconds":0,"pauseBetweenSeconds":0`
	)
	at, m1 := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), []string{"m1"}
	begun := func(r Record, err error) Record {
		t.Helper()
		must.Do(t, err)
		r.By, r.Began = "ann", at
		return r
	}
	finished := func(r Record) Record {
		r.Masters = append([]Master(nil), r.Masters...)
		for _, step := range r.Steps() {
			r.Doing = &step
			r.Finish(at)
		}
		r.Masters[0].Changed = time.Time{}
		return r
	}
	kubernetes := begun(New("v1.36.3", "v1.37.3", m1))
	hactl := begun(NewHactl("v0.2.0", "v0.3.0", m1, map[string]string{"m1": "v0.2.0"}), nil)
	final := begun(NewFinal("v1.36.3", "v1.37.3", m1))
	firstStep, failed := kubernetes, begun(New("v1.36.3", "v1.37.3", m1))
	firstStep.Emulate("v1.36.3")
	failed.Doing = &Doing{Master: "m1", Part: APIServer}
	failed.Fail("it exits", "no write", at)
	for name, c := range map[string]struct {
		record Record
		kind   Kind
		text   string
	}{
		// Since the first release that has a record.
		"Kubernetes": {kubernetes, KindKubernetes, `{"format":1,"from":"v1.36.3","to":"v1.37.3",` +
			`"masters":[{"name":"m1","ready":"v1.36.3","kubeAPIServer":"v1.36.3","controllers":"v1.36.3"}],"by":"ann","wayBack":false,` + began + `,` + pauses + `}`},
		"a failure": {failed, KindKubernetes, `{"format":1,"from":"v1.36.3","to":"v1.37.3",` +
			`"masters":[{"name":"m1","ready":"v1.36.3","kubeAPIServer":"","controllers":"v1.36.3","changed":"2026-01-02T03:04:05Z"}],"by":"ann","wayBack":false,` + began + `,` + pauses +
			`,"failed":{"master":"m1","part":"kube-apiserver","why":"it exits","at":"2026-01-02T03:04:05Z","back":false,"notBack":"no write"}}`},
		"a rollback of Kubernetes": {begun(finished(kubernetes).Rollback("ann", at)), KindKubernetesRollback, `{"format":1,"from":"v1.37.3","to":"v1.36.3",` +
			`"masters":[{"name":"m1","ready":"v1.37.3","kubeAPIServer":"v1.37.3","controllers":"v1.37.3"}],"by":"ann","wayBack":true,` + began + `,` + pauses + `}`},
		"hactl": {hactl, KindHactl, `{"format":2,"program":"hactl","from":"v0.2.0","to":"v0.3.0",` +
			`"masters":[{"name":"m1","ready":"v0.2.0","kubeAPIServer":"","controllers":"","hactl":"v0.2.0"}],"by":"ann","wayBack":false,` + began + `,` + pauses + `}`},
		"a rollback of hactl": {begun(finished(hactl).Rollback("ann", at)), KindHactlRollback, `{"format":2,"program":"hactl","from":"v0.3.0","to":"v0.2.0",` +
			`"masters":[{"name":"m1","ready":"v0.3.0","kubeAPIServer":"","controllers":"","hactl":"v0.3.0"}],"by":"ann","wayBack":true,` + began + `,` + pauses + `}`},
		// Since the release with upgrades of two steps. Earlier ones refuse format 3, but read the record once it has ended.
		"a first step": {firstStep, KindKubernetes, `{"format":3,"from":"v1.36.3","to":"v1.37.3",` +
			`"masters":[{"name":"m1","ready":"v1.36.3","kubeAPIServer":"v1.36.3","controllers":"v1.36.3"}],"by":"ann","wayBack":false,` + began + `,` + pauses + `,"emulates":"v1.36.3"}`},
		"a finalization": {final, KindFinalization, `{"format":3,"from":"v1.36.3","to":"v1.37.3",` +
			`"masters":[{"name":"m1","ready":"v1.37.3","kubeAPIServer":"v1.36.3","controllers":"v1.36.3"}],"by":"ann","wayBack":false,` + began + `,` + pauses + `,"emulates":"v1.36.3","final":true}`},
		"its end": {finished(final), KindFinalization, `{"format":1,"from":"v1.36.3","to":"v1.37.3",` +
			`"masters":[{"name":"m1","ready":"v1.37.3","kubeAPIServer":"v1.37.3","controllers":"v1.37.3"}],"by":"ann","wayBack":false,` + began + `,"ended":"2026-01-02T03:04:05Z",` + pauses + `,"emulates":"v1.36.3","final":true}`},
		"its rollback": {begun(final.Rollback("ann", at)), KindKubernetesRollback, `{"format":3,"from":"v1.37.3","to":"v1.36.3",` +
			`"masters":[{"name":"m1","ready":"v1.37.3","kubeAPIServer":"v1.37.3","controllers":"v1.37.3"}],"by":"ann","wayBack":true,` + began + `,` + pauses + `,"emulates":"v1.36.3"}`},
	} {
		read, err := decode([]byte(c.text))
		if err != nil || read.Kind() != c.kind {
			t.Errorf("%s: has kind %d, want %d: %v", name, read.Kind(), c.kind, err)
		}
		for how, r := range map[string]Record{"written back": read, "begun here": c.record} {
			if text, err := json.Marshal(r); err != nil || string(text) != c.text {
				t.Errorf("%s, %s: %v\n got %s\nwant %s", name, how, err, text, c.text)
			}
		}
	}
	if kind := (Record{}).Kind(); kind != KindNone {
		t.Errorf("no record has kind %d", kind)
	}
}
