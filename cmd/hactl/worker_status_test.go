package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/test/must"
)

func TestAWorkerIsNotJudgedAsAMaster(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	const cluster = joining.Mark + "\napiVersion: hactl/v1alpha1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 127.0.77.1}]\n"
	must.Do(t, errors.Join(
		l.MkdirAll(), os.WriteFile(l.ConfigFile(), []byte(cluster), 0o644),
		os.WriteFile(filepath.Join(l.State(), "worker.json"), []byte(`{"version": 1, "cluster": "prod", "node": "w1", "left": true}`), 0o600),
	))
	for command, want := range map[string]string{
		"status": "worker w1 of cluster prod is down\n  it has left", "status -o json": `"kind": "WorkerStatus"`, "status -o yaml": "code: node-left",
		"preflight": "Forwarding",
	} {
		out, err := run(t.Context(), append(strings.Fields(command), "--root", l.Root)...)
		if !strings.Contains(out, want) || strings.Contains(out, "etcd") || command != "preflight" && exitcode.Of(err) != exitcode.Unhealthy {
			t.Errorf("%s: %v, want %q in\n%s", command, err, want, out)
		}
	}
	if _, err := run(t.Context(), "dashboard", "--root", l.Root); err == nil || !strings.Contains(err.Error(), "is a worker") {
		t.Errorf("dashboard: %v", err)
	}
	archive := filepath.Join(t.TempDir(), "support.tar.gz")
	_, err := run(t.Context(), "support", "--root", l.Root, archive)
	if _, missing := os.Stat(archive); err != nil || missing != nil {
		t.Errorf("support: %v, %v", err, missing)
	}
}
