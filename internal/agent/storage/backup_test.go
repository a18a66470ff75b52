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
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/agent/part"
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
	v.Annotations[volumes.RestoreRequest] = `{"id": "1", "node": "w1", "at": "1970-01-01T00:01:00Z"}`
	if e := next("w1"); e.RestoreAt.Unix() != 60 {
		t.Errorf("asked for an earlier copy: %+v", e)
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
	volume, journal       []byte
	ready                 string // w1's condition
	podDeleted, withdrawn bool
	journaled             int  // volumes in the last journal
	refuses               bool // to delete a volume
	failIn                int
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
	case s.failIn == 0, s.refuses && r.Method == http.MethodDelete && has("persistentvolumes"):
		return nil, errors.New("the master is lost")
	case strings.Contains(string(body), volumes.RestoreRequest+`":null`):
		s.withdrawn = true
	case has("nodes"):
		fmt.Fprintf(w, `{"items": [{"metadata": {"name": "w1"}, "status": {"conditions": [{"type": "Ready", "status": %q}]}},
			{"metadata": {"name": "w2", "labels": {"kubernetes.io/hostname": "host2"}}}]}`, s.ready)
	case has("pods"):
		s.podDeleted = s.podDeleted || has("pods/db")
		fmt.Fprint(w, `{"items": [{"metadata": {"name": "db"},
			"status": {"conditions": [{"type": "PodReadyToStartContainers", "status": "True", "lastTransitionTime": "1970-01-01T00:01:00Z"}]},
			"spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "db"}}]}}]}`)
	case r.Method == http.MethodPost && *object == nil:
		*object = body
		var secret corev1.Secret
		if has("secrets") && json.Unmarshal(body, &secret) == nil {
			s.journaled = strings.Count(string(secret.Data[journalKey]), "host2")
		}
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
		w := s.ask(t, toW2, answer)
		err := s.settle(t, w)
		if err != nil {
			err = s.settle(t, w)
		}
		if err != nil || s.volume == nil || s.journal != nil || s.podDeleted != strings.Contains(string(s.volume), "host2") {
			t.Errorf("%v: volume %s, journal %s", err, s.volume, s.journal)
		}
		return s.podDeleted
	}
	done := volumes.Restored{ID: "1"}
	for n := range 14 {
		if !try(&server{ready: "Unknown", failIn: n}, done) {
			t.Errorf("it has not moved after request %d failed", n)
		}
	}
	if try(&server{ready: "True"}, done) || try(&server{ready: "Unknown"}, volumes.Restored{ID: "0"}) || try(&server{ready: "Unknown"}, volumes.Restored{ID: "1", Error: "damaged"}) {
		t.Error("it has left a node that is back, or moved without its data")
	}
}

// ask returns a view whose volume has a request, which its node has answered like this.
func (s *server) ask(t *testing.T, request string, answer volumes.Restored) *view {
	w, v := oneVolume(corev1.VolumeBound)
	v.UID, v.Annotations[volumes.RestoreRequest] = "old", request
	w.reports[v.Request().Node], s.volume = volumes.Report{Volumes: map[string]volumes.State{v.Name: {Restored: answer}}}, must.Get(json.Marshal(v))(t)
	return w
}

func (s *server) settle(t *testing.T, w *view) error {
	return settle(t.Context(), apiclient.Over(&http.Client{Transport: s}, "https://cluster.invalid"), *w)
}

func TestANodeThatReturnsKeepsItsVolumes(t *testing.T) {
	for name, id := range map[string]string{"unanswered": "", "interrupted": "1"} {
		s := &server{ready: "Unknown", refuses: true}
		w := s.ask(t, toW2, volumes.Restored{ID: id})
		if err := s.settle(t, w); s.withdrawn || (s.journal == nil) != (id == "") {
			t.Fatalf("%s, while it is away: %v, journal %s", name, err, s.journal)
		}
		s.ready, s.refuses = "True", false
		if err := s.settle(t, w); err != nil || !s.withdrawn || s.podDeleted || s.journal != nil {
			t.Errorf("%s: %v, withdrawn %v, volume %s", name, err, s.withdrawn, s.volume)
		}
	}
}

func TestANodesVolumesMoveTogether(t *testing.T) {
	for answer, want := range map[volumes.Restored]int{{}: 0, {ID: "1"}: 2, {ID: "1", Error: "no copy"}: 1} {
		s := &server{ready: "Unknown"}
		w := s.ask(t, toW2, volumes.Restored{ID: "1"})
		large := *w.volumes[0]
		large.Name = "large"
		w.volumes, w.reports["w2"].Volumes[large.Name] = append(w.volumes, &large), volumes.State{Restored: answer}
		if err := s.settle(t, w); err != nil || s.journaled != want {
			t.Errorf("%+v: %d move, want %d: %v", answer, s.journaled, want, err)
		}
	}
}

func TestAListMovesNothing(t *testing.T) {
	for id, answered := range map[string]bool{"0": false, "1": true} {
		s := &server{ready: "Unknown"}
		w := s.ask(t, `{"id": "1", "node": "w2", "path": "/new", "list": true}`, volumes.Restored{})
		w.reports["w2"] = volumes.Report{Listings: map[string]volumes.Listing{"pvc-1": {ID: id}}}
		if err := s.settle(t, w); err != nil || s.withdrawn != answered || s.journaled > 0 || s.podDeleted {
			t.Errorf("answered %v: %v, %+v", answered, err, s)
		}
	}
}

func TestNoPodKeepsTheFormerDirectory(t *testing.T) {
	for at, want := range map[time.Time]bool{{}: false, time.Unix(59, 0): false, time.Unix(61, 0): true} {
		s := &server{ready: "True"}
		if err := s.settle(t, s.ask(t, `{"id": "1", "node": "w1"}`, volumes.Restored{ID: "1", At: at})); err != nil || !s.withdrawn || s.podDeleted != want {
			t.Errorf("restored at %v: deleted %v, %v", at, s.podDeleted, err)
		}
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
		must.Do(t, os.WriteFile(file, []byte("[default]\naws_access_key_id = "+key+"\naws_secret_access_key = secret\n"), 0o600))
		return config.S3{Endpoint: s3.URL, Region: "lab", CredentialsFile: file}
	}
	for key, want := range map[string]error{"masters": errSharedKeys, "wide": errSharedKeys, "narrow": nil, "wide-alias": errSharedKeys, "narrow-alias": nil} {
		c := &Controller{Env: part.Env{Cluster: config.Default(), Layout: layout.Layout{Root: t.TempDir()}}}
		c.Cluster.Etcd.Backup.To, c.Cluster.Etcd.Backup.S3 = []string{"s3://backups/etcd"}, with("masters")
		c.Cluster.Addons.Storage.Backup = config.VolumeBackup{To: "s3://backups/volumes", S3: with(key)}
		if strings.HasSuffix(key, "alias") {
			c.Cluster.Etcd.Backup.S3.Endpoint = strings.Replace(s3.URL, "127.0.0.1", "localhost", 1)
		}
		if _, err := c.store(t.Context(), c.Cluster.Addons.Storage.Backup); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", key, err, want)
		}
	}
}
