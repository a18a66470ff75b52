package helm

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

func TestTheDigestFollowsContentAlone(t *testing.T) {
	var packed int64
	fetch := func(defaults, values string) (string, error) {
		var b bytes.Buffer
		zipped := gzip.NewWriter(&b)
		archive := tar.NewWriter(zipped)
		packed++
		archive.WriteHeader(&tar.Header{Name: "db/values.yaml", Size: int64(len(defaults)), ModTime: time.Unix(packed, 0)})
		archive.Write([]byte(defaults))
		archive.Close()
		zipped.Close()
		dir := t.TempDir()
		s := Spec{Chart: filepath.Join(dir, "db.tgz"), Values: []string{filepath.Join(dir, "a.yaml")}}
		err := errors.Join(os.WriteFile(s.Chart, b.Bytes(), 0o600), os.WriteFile(s.Values[0], []byte(values), 0o600), s.Fetch(t.Context(), dir))
		return s.digest, err
	}
	first, _ := fetch("a: 1", "b: 1")
	for files, same := range map[[2]string]bool{
		{"a: 1", "{b: 1} # why"}: true, {"a: 2", "b: 1"}: false, {"a: 1", "b: 2"}: false, {"a: 1", "b: 1\n---\nc: 1"}: false,
	} {
		if digest, err := fetch(files[0], files[1]); err != nil || (digest == first) != same {
			t.Errorf("%q: %s, %v; the first was %s", files, digest, err, first)
		}
	}
	const encrypted = "a: 1\n---\nsops: {mac: 'ENC[x]'}"
	for _, files := range [][2]string{{encrypted, ""}, {"", encrypted}} {
		if _, err := fetch(files[0], files[1]); !errors.Is(err, manifest.ErrEncrypted) {
			t.Errorf("%q: %v", files, err)
		}
	}
}

func TestWhoseReleaseItIs(t *testing.T) {
	const ours, marker = ",hactl.dev/digest=d,hactl.dev/revision=10", "configmap/hactl-helm.shop.db\n"
	for _, c := range []struct {
		marker, older, last, hint string
		listed                    bool
	}{
		{marker, "superseded", "deployed" + ours, "", true},
		{"", "superseded", "deployed" + ours, "--take-over db, with all its values in your files: helm get values db -o yaml -n shop", false},
		{"configmap/hactl-helm.other.db\n", "superseded", "deployed" + ours, "--take-over db", false},
		{marker, "superseded" + ours, "deployed", "--take-over db", false},
		{marker, "deployed", "pending-upgrade" + ours, "helm rollback db 9 -n shop --kubeconfig prod.yaml", true},
		{marker, "failed", "pending-upgrade" + ours, "kubectl delete secret sh.helm.release.v1.db.v10 -n shop", true},
		{marker, "superseded", "uninstalling" + ours, "helm uninstall db -n shop --kubeconfig prod.yaml; that also deletes the chart's claims", true},
	} {
		client := Client{UsersKubeconfig: "prod.yaml", Kubectl: func(_ context.Context, _ []byte, args ...string) ([]byte, error) {
			switch args[2] {
			case inKubeSystem:
				return []byte(c.marker), nil
			case "--namespace=shop":
				return fmt.Appendf(nil, "db.v10  1  5s  status=%s,version=10\ndb.v9  1  9s  status=%s,version=9\n", c.last, c.older), nil
			}
			return nil, nil
		}}
		client.Warn = func(string) {}
		found, err := client.PlanUpgrade(t.Context(), &Spec{ID: ID{"shop", "db"}, Entry: "db", digest: "d"})
		own, _ := client.List(t.Context(), nil)
		if found.Plan != nil || (err == nil) != (c.hint == "") || !strings.Contains(exitcode.HintOf(err), c.hint) || (len(own) == 1) != c.listed {
			t.Errorf("%+v: %v, %s; listed: %v", c, err, exitcode.HintOf(err), own)
		}
	}
}

func TestAnotherStorageDriverIsRefused(t *testing.T) {
	t.Setenv("HELM_DRIVER", "configmap")
	if _, err := (Client{}).helm(t.Context(), ID{}); exitcode.Of(err) != exitcode.Refused {
		t.Error(err)
	}
}

func TestHelmsWarningsComeWithoutValues(t *testing.T) {
	const stderr = `WARNING: This chart is deprecated
level=WARN msg="this chart is deprecated"
W0104 16:00:00.1 12 warnings.go:70] unknown field "spec.a"
I0104 16:00:00.1 12 warnings.go:110] "Warning: unknown field \"spec.b\""
coalesce.go:298: warning: destination for db.auth is a table. Ignoring non-table value (tea
pot)
level=INFO msg="warning: cannot overwrite table with non table for db.auth (map[password:tea])"
Pulled: example.com/db:1`
	want := []string{
		"This chart is deprecated", "this chart is deprecated", `unknown field "spec.a"`, `unknown field "spec.b"`,
		"destination for db.auth is a table. Ignoring non-table value", "cannot overwrite table with non table for db.auth",
	}
	if got := warningsIn(stderr); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

func archiveOf(files ...string) string {
	var b bytes.Buffer
	zipped := gzip.NewWriter(&b)
	archive := tar.NewWriter(zipped)
	for file := range slices.Chunk(files, 2) {
		archive.WriteHeader(&tar.Header{Name: file[0], Size: int64(len(file[1]))})
		archive.Write([]byte(file[1]))
	}
	archive.Close()
	zipped.Close()
	return b.String()
}

func TestCRDsAreFoundWithoutTemplates(t *testing.T) {
	for crd, want := range map[string]bool{"b/crds/templates/c.yaml": true, "b/templates/crds/c.yaml": false, "b/files/crds/c.yaml": false} {
		sub := archiveOf("b/templates/t.yaml", "{{ fail }}", crd, "")
		rest, hasCRDs, err := withoutTemplates([]byte(archiveOf("a/templates/t.yaml", "{{ fail }}", "a/charts/b-1.tgz", sub)))
		must.Do(t, err)
		var names []string
		must.Do(t, eachFile(rest, func(_ string, sub []byte) error {
			return eachFile(sub, func(name string, _ []byte) error { names = append(names, name); return nil })
		}))
		if hasCRDs != want || slices.Contains(names, "b/templates/t.yaml") || slices.Contains(names, "b/crds/templates/c.yaml") != want {
			t.Errorf("%s: %v, %q", crd, hasCRDs, names)
		}
	}
}

func TestTheWorkingDirectoryHasNoSayInTheChart(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", dir)
	must.Do(t, os.MkdirAll("repo/db", 0o700))
	must.Do(t, os.WriteFile("helm", []byte("#!/bin/sh\n: >charts/$1"), 0o700))
	must.Do(t, os.Mkdir("charts", 0o700))
	if got := must.Get(Archive(t.Context(), "repo/db", "1.0.0", "charts"))(t); got != "charts/pull" {
		t.Error(got)
	}
}
