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
		{"", "superseded", "deployed" + ours, "--take-over db", false},
		{"configmap/hactl-helm.other.db\n", "superseded", "deployed" + ours, "--take-over db", false},
		{marker, "superseded" + ours, "deployed", "--take-over db", false},
		{marker, "deployed", "pending-upgrade" + ours, "helm rollback db 9 -n shop --kubeconfig prod.yaml", true},
		{marker, "failed", "pending-upgrade" + ours, "kubectl delete secret sh.helm.release.v1.db.v10 -n shop", true},
		{marker, "superseded", "uninstalling" + ours, "helm uninstall db", true},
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
		p, err := client.PlanUpgrade(t.Context(), &Spec{ID: ID{"shop", "db"}, digest: "d"}, false)
		own, _ := client.List(t.Context(), nil)
		if p != nil || (err == nil) != (c.hint == "") || !strings.Contains(exitcode.HintOf(err), c.hint) || (len(own) == 1) != c.listed {
			t.Errorf("%+v: %v, %s; listed: %v", c, err, exitcode.HintOf(err), own)
		}
	}
}

func TestAPlanHidesSecretsAndNamesLostData(t *testing.T) {
	before, errBefore := parse([]byte(`kind: List
items:
- {kind: Secret, metadata: {name: a, namespace: shop}, data: {same: dGVh}, stringData: {word: tea}}
- {kind: PersistentVolumeClaim, metadata: {name: lost}}
- {kind: PersistentVolumeClaim, metadata: {name: kept, annotations: {helm.sh/resource-policy: keep}}}`), "shop")
	after, errAfter := parse([]byte(`{kind: Secret, metadata: {name: a}, stringData: {same: tea, word: teapot}}`), "shop")
	p := (&Spec{}).Outline()
	p.compare(before, after)
	if err := errors.Join(errBefore, errAfter); err != nil || len(p.Changes) != 3 || fmt.Sprint(p.Release.Risks) != "[PersistentVolumeClaim lost is deleted, with its data]" {
		t.Fatal(err, p.Changes, p.Release.Risks)
	}
	if diff := p.Changes[2].Diff; strings.Contains(diff, "tea") || strings.Contains(diff, "dGVh") || strings.Count(diff, "changed") != 1 {
		t.Error(diff)
	}
}

func TestAnotherStorageDriverIsRefused(t *testing.T) {
	t.Setenv("HELM_DRIVER", "configmap")
	if _, err := (Client{}).PlanUninstall(t.Context(), ID{}); exitcode.Of(err) != exitcode.Refused {
		t.Error(err)
	}
}

func TestATakeOverEndsAConflictOverFields(t *testing.T) {
	const script = `#!/bin/sh
case "$*" in
version*) echo v4.2.0 ;;
*--output=json* | *--server-side=false*) echo {} ;;
*) echo 'Error: UPGRADE FAILED: Apply failed with 1 conflict: conflict with "kubectl" using apps/v1: .spec.replicas' >&2; exit 1 ;;
esac
`
	dir := t.TempDir()
	must.Do(t, os.WriteFile(filepath.Join(dir, "helm"), []byte(script), 0o700))
	t.Setenv("PATH", dir)
	client := Client{
		Kubeconfig: func() (string, error) { return filepath.Join(dir, "kubeconfig"), nil },
		Kubectl:    func(context.Context, []byte, ...string) ([]byte, error) { return nil, nil },
	}
	upgrade := func(takeOver bool) error {
		s := &Spec{ID: ID{"shop", "db"}}
		p := s.Outline()
		must.Do(t, client.upgrade(t.Context(), p, s, history{last: 1, good: 1}, takeOver))
		return client.Do(t.Context(), p)
	}
	if err := upgrade(false); !strings.HasSuffix(exitcode.HintOf(err), "--take-over db") {
		t.Errorf("%v; %s", err, exitcode.HintOf(err))
	}
	if err := upgrade(true); err != nil {
		t.Error(err)
	}
}
