package apiclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/watch"
)

// script is a server that gives one answer after the other, and records when it was asked for what.
type script struct {
	answers []answer
	began   time.Time
	asked   []string
}

type answer struct {
	code  int   // 0: the connection fails
	err   error // how; nil: it is refused
	after string
	text  string // the connection ends after it
}

func (s *script) RoundTrip(r *http.Request) (*http.Response, error) {
	question := "list" + r.URL.Query().Get("resourceVersion") // with one, a stale cache may respond
	if q := r.URL.Query(); q.Has("watch") {
		question = "watch " + q.Get("resourceVersion")
	}
	s.asked = append(s.asked, time.Since(s.began).String()+" "+question)
	if len(s.answers) == 0 {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	a := s.answers[0]
	s.answers = s.answers[1:]
	if a.code == 0 {
		return nil, cmp.Or(a.err, errors.New("connection refused"))
	}
	return &http.Response{StatusCode: a.code, Header: http.Header{"Retry-After": {a.after}}, Body: io.NopCloser(strings.NewReader(a.text))}, nil
}

// follow returns what Follow passes on within a minute.
func (s *script) follow(t *testing.T) (told []string) {
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	Follow(ctx, Over(&http.Client{Transport: s}, "https://a"), Nodes, func(version string, all []*corev1.Node) {
		told = append(told, version)
		for _, n := range all {
			told = append(told, fmt.Sprint(n.Name, n.ManagedFields))
		}
	}, func(kind watch.EventType, _ *corev1.Node) { told = append(told, string(kind)) })
	return told
}

func TestFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{began: time.Now(), answers: []answer{
			{},
			{code: 200, text: `{"metadata": {"resourceVersion": "5"}, "items": [{"metadata": {"name": "a", "managedFields": [{}]}}]}`},
			{code: 200, text: `{"type": "ADDED", "object": {"metadata": {"resourceVersion": "6"}}}
				{"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "9"}}}
				{"type": "ADD`},
			{}, // a watch continues where it ended, whatever happens to the connection
			{code: 503, after: "2", text: "it stops"},
			{code: 200, text: `{"type": "ERROR", "object": {"message": "too old", "code": 410}}`},
			{code: 403}, {code: 403},
			{code: 200, text: `{"metadata": {"resourceVersion": "12"}}`},
		}}
		told := s.follow(t)
		if want := []string{"5", "a[]", "ADDED", "12"}; !slices.Equal(told, want) {
			t.Errorf("told %q, want %q", told, want)
		}
		want := []string{"0s list", "10ms list", "10ms watch 5", "20ms watch 9", "40ms watch 9", "2.08s watch 9", "2.1s list", "2.14s list", "2.22s list", "2.22s watch 12"}
		if !slices.Equal(s.asked, want) {
			t.Errorf("asked for %q, want %q", s.asked, want)
		}
	})
}

func TestFollowBacksOffWithoutAServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{began: time.Now(), answers: []answer{
			{code: 200, text: `{"metadata": {"resourceVersion": "5"}}`},
			{}, {}, {}, {},
			{code: 200}, {code: 200}, {code: 200}, // a watch that ends at once is no better
			{code: 200, text: `{"type": "ADDED", "object": {"metadata": {"resourceVersion": "6"}}}`},
		}}
		s.follow(t)
		want := []string{
			"0s list", "0s watch 5", "10ms watch 5", "30ms watch 5", "70ms watch 5", "150ms watch 5", "310ms watch 5", "510ms watch 5", "710ms watch 5", "720ms watch 6",
		}
		if !slices.Equal(s.asked, want) {
			t.Errorf("asked for %q, want %q", s.asked, want)
		}
	})
}

// After a rotation, the caller must get the chance to read its kubeconfig again.
func TestOutdatedCredentialsEndAWatch(t *testing.T) {
	for _, a := range []answer{{code: 401}, {err: &tls.CertificateVerificationError{}}} {
		synctest.Test(t, func(t *testing.T) {
			api := Over(&http.Client{Transport: &script{answers: []answer{{code: 200, text: "{}"}, a}}}, "https://a")
			if ListAndWatch(t.Context(), api, Nodes, func(string, []*corev1.Node) {}, nil) == nil {
				t.Errorf("no error after %v", a)
			}
		})
	}
}
