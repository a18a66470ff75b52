package apiclient

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// script is a server that gives one answer after the other, and records when it was asked for what.
type script struct {
	answers []answer
	began   time.Time
	asked   []string
}

type answer struct {
	code  int // 0: the connection is refused
	after string
	text  string // the connection ends after it
}

func (s *script) RoundTrip(r *http.Request) (*http.Response, error) {
	question := "list"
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
		return nil, errors.New("connection refused")
	}
	return &http.Response{StatusCode: a.code, Header: http.Header{"Retry-After": {a.after}}, Body: io.NopCloser(strings.NewReader(a.text))}, nil
}

func TestFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{began: time.Now(), answers: []answer{
			{},
			{code: 200, text: `{"metadata": {"resourceVersion": "5"}, "items": [{"a": 1}]}`},
			{code: 200, text: `{"type": "ADDED", "object": {"metadata": {"resourceVersion": "6"}}}
				{"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "9"}}}
				{"type": "ADD`},
			{}, // a watch continues where it ended, whatever happens to the connection
			{code: 503, after: "2", text: "it stops"},
			{code: 200, text: `{"type": "ERROR", "object": {"message": "too old", "code": 410}}`},
			{code: 403}, {code: 403},
			{code: 200, text: `{"metadata": {"resourceVersion": "12"}}`},
		}}
		var told []string
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		Over(&http.Client{Transport: s}, "https://a").Follow(ctx, "/", func(version string, all []json.RawMessage) {
			told = append(told, version)
			for _, o := range all {
				told = append(told, string(o))
			}
		}, func(kind string, _ json.RawMessage) { told = append(told, kind) })
		if want := []string{"5", `{"a": 1}`, "ADDED", "12"}; !slices.Equal(told, want) {
			t.Errorf("told %q, want %q", told, want)
		}
		want := []string{"0s list", "10ms list", "10ms watch 5", "20ms watch 9", "40ms watch 9", "2.04s watch 9", "2.06s list", "2.1s list", "2.18s list", "2.18s watch 12"}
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
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		Over(&http.Client{Transport: s}, "https://a").Follow(ctx, "/", func(string, []json.RawMessage) {}, func(string, json.RawMessage) {})
		want := []string{
			"0s list", "0s watch 5", "10ms watch 5", "30ms watch 5", "70ms watch 5", "150ms watch 5", "310ms watch 5", "510ms watch 5", "710ms watch 5", "720ms watch 6",
		}
		if !slices.Equal(s.asked, want) {
			t.Errorf("asked for %q, want %q", s.asked, want)
		}
	})
}
