package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/test/must"
)

const toW2 = `{"id": "1", "node": "w2", "path": "/new"}`

func TestWhatNodesAreTold(t *testing.T) {
	w, v := oneVolume(corev1.VolumeBound)
	w.Backup.To, w.keys = "dir:///share", []string{"SECRET", "FORMER"}
	next := func(node string) volumes.Entry {
		t.Helper()
		w.published = w.specs()
		if len(w.published) != 1 || len(w.published[node].Volumes) != 1 || strings.Contains(fmt.Sprint(w.published), "SECRET") {
			t.Fatalf("want one volume on %s, and no key: %+v", node, w.published)
		}
		return w.published[node].Volumes[0]
	}
	if e := next("w1"); !e.Copy || len(e.Passwords) != 2 || e.Restore != "" || len(w.summary().Problems) != 1 {
		t.Errorf("without a copy: %+v, %+v", e, w.summary())
	}
	w.optedOut = map[string]bool{"shop/db": true}
	if next("w1").Copy || w.summary().Problems != nil {
		t.Error("the claim has opted out")
	}
	v.Annotations[volumes.RestoreRequest] = toW2
	next("w2")
	w.volumes = nil
	for _, expired := range []bool{false, false, true} {
		if e := next("w2"); e.Expired != expired {
			t.Errorf("at %v: %+v", w.now, e)
		}
		w.now = w.now.AddDate(0, 0, 4)
	}
}

// server is an API with one volume, the journal, and one pod of the volume. It fails one request.
type server struct {
	volume, journal []byte
	ready           string // w1's condition
	podDeleted      bool
	failIn          int
}

func (s *server) RoundTrip(r *http.Request) (*http.Response, error) {
	w, body, object := httptest.NewRecorder(), []byte{}, &s.volume
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body)
	}
	has := func(part string) bool { return strings.Contains(r.URL.Path, part) }
	if has("secrets") {
		object = &s.journal
	}
	switch s.failIn--; {
	case s.failIn == 0:
		return nil, errors.New("the master is lost")
	case has("nodes"):
		fmt.Fprintf(w, `{"items": [{"metadata": {"name": "w1"}, "status": {"conditions": [{"type": "Ready", "status": %q}]}},
			{"metadata": {"name": "w2", "labels": {"kubernetes.io/hostname": "host2"}}}]}`, s.ready)
	case has("pods"):
		s.podDeleted = s.podDeleted || has("pods/db")
		fmt.Fprint(w, `{"items": [{"metadata": {"name": "db"}, "spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "db"}}]}}]}`)
	case r.Method == http.MethodPost && *object == nil:
		*object = body
	case *object == nil:
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodGet:
		_, _ = w.Write(*object)
	case r.Method == http.MethodPost, has("persistentvolumes") && !strings.Contains(string(s.volume), `"old"`):
		w.WriteHeader(http.StatusConflict)
	case has("secrets"), strings.Contains(string(body), "finalizers"):
		*object = nil
	}
	return w.Result(), nil
}

func TestAVolumeOnlyMovesToItsData(t *testing.T) {
	try := func(s *server, answer volumes.Restored) (hasMoved bool) {
		w, v := oneVolume(corev1.VolumeBound)
		v.UID, v.Annotations[volumes.RestoreRequest] = "old", toW2
		w.reports["w2"], s.volume = volumes.Report{Volumes: map[string]volumes.State{v.Name: {Restored: answer}}}, must.Get(json.Marshal(v))(t)
		api := apiclient.Over(&http.Client{Transport: s}, "https://cluster.invalid")
		err := settle(t.Context(), api, *w)
		if err != nil {
			err = settle(t.Context(), api, *w)
		}
		if err != nil || s.volume == nil || s.journal != nil || s.podDeleted != strings.Contains(string(s.volume), "host2") {
			t.Errorf("%v: volume %s, journal %s", err, s.volume, s.journal)
		}
		return s.podDeleted
	}
	done := volumes.Restored{ID: "1"}
	for n := range 12 {
		if !try(&server{ready: "Unknown", failIn: n}, done) {
			t.Errorf("it has not moved after request %d failed", n)
		}
	}
	if try(&server{ready: "True"}, done) || try(&server{ready: "Unknown"}, volumes.Restored{ID: "0"}) || try(&server{ready: "Unknown"}, volumes.Restored{ID: "1", Error: "damaged"}) {
		t.Error("it has left a node that is back, or moved without its data")
	}
}

func TestNoNodeGetsKeysToTheControlPlanesBackups(t *testing.T) {
	s3 := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "wide") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
	}))
	defer s3.Close()
	with := func(key string) config.S3 {
		file := t.TempDir() + "/keys"
		if err := os.WriteFile(file, []byte("[default]\naws_access_key_id = "+key+"\naws_secret_access_key = secret\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return config.S3{Endpoint: s3.URL, Region: "lab", CredentialsFile: file}
	}
	for key, want := range map[string]error{"masters": errSharedKeys, "wide": errSharedKeys, "narrow": nil} {
		c := &Controller{Cluster: config.Default(), Layout: layout.Layout{Root: t.TempDir()}}
		c.Cluster.Etcd.Backup.To, c.Cluster.Etcd.Backup.S3 = []string{"s3://backups/etcd"}, with("masters")
		c.Cluster.Addons.Storage.Backup = config.VolumeBackup{To: "s3://backups/volumes", S3: with(key)}
		if _, err := c.store(t.Context(), c.Cluster.Addons.Storage.Backup); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", key, err, want)
		}
	}
}
