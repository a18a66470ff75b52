package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/watchdog"
)

// Paths for a master's events, clock and watchdog.
const (
	PathEvents         = "/v1/events"
	PathTime           = "/v1/time"
	PathWatchdog       = "/v1/watchdog"
	PathWatchdogPause  = "/v1/watchdog/pause"
	PathWatchdogResume = "/v1/watchdog/resume"
)

// Watchdog is what the API needs of a watchdog.
type Watchdog interface {
	Status() (watchdog.Status, <-chan struct{})
	Pause(unit string, d time.Duration, by string) error
	Resume(unit, by string) error
}

// WatchdogStatus is a watchdog's state: the answer to GET /v1/watchdog.
type WatchdogStatus struct {
	Master string `json:"master"`
	watchdog.Status
}

// PauseRequest is the body of a POST to pause or resume a watchdog.
type PauseRequest struct {
	Unit    string  `json:"unit,omitempty"`       // empty: all of it
	Seconds float64 `json:"forSeconds,omitempty"` // 0: until resumed
	By      string  `json:"by,omitempty"`         // who gave the order
}

// maxPause limits the time in a PauseRequest. Without a time, a pause lasts until it is ended by
// hand.
const maxPause = 10 * 365 * 24 * time.Hour

// clock is the answer to GET /v1/time.
type clock struct {
	Time time.Time `json:"time"`
}

func (s *Server) watchdogRoutes() {
	if s.cfg.Events != nil {
		s.mux.HandleFunc("GET "+PathEvents, s.events)
	}
	if s.cfg.Watchdog == nil {
		return
	}
	s.mux.Handle("GET "+PathWatchdog, answer(func(context.Context) (WatchdogStatus, error) { return s.watchdog(), nil }))
	s.mux.HandleFunc("POST "+PathWatchdogPause, s.order(func(o PauseRequest) error {
		return s.cfg.Watchdog.Pause(o.Unit, time.Duration(o.Seconds*float64(time.Second)), o.By)
	}))
	s.mux.HandleFunc("POST "+PathWatchdogResume, s.order(func(o PauseRequest) error { return s.cfg.Watchdog.Resume(o.Unit, o.By) }))
}

func (s *Server) watchdog() WatchdogStatus {
	st, _ := s.cfg.Watchdog.Status()
	return WatchdogStatus{Master: s.cfg.Master, Status: st}
}

func (s *Server) events(w http.ResponseWriter, r *http.Request) {
	var q event.Query
	form := r.URL.Query()
	if after := form.Get("after"); after != "" {
		t, err := time.Parse(time.RFC3339Nano, after)
		if err != nil {
			writeError(w, http.StatusBadRequest, fmt.Sprintf("after: %q is not a time", after))
			return
		}
		q.After = t
	}
	if limit := form.Get("limit"); limit != "" {
		n, err := strconv.Atoi(limit)
		if err != nil || n < 0 {
			writeError(w, http.StatusBadRequest, fmt.Sprintf("limit: %q is not a number", limit))
			return
		}
		q.Limit = n
	}
	q.Unit = form.Get("unit")
	answer(func(ctx context.Context) ([]event.Event, error) { return s.cfg.Events(ctx, q) }).ServeHTTP(w, r)
}

// order reads a PauseRequest, and answers with the watchdog's resulting status.
func (s *Server) order(do func(PauseRequest) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var o PauseRequest
		d := json.NewDecoder(r.Body)
		d.DisallowUnknownFields()
		if err := d.Decode(&o); err != nil {
			writeError(w, http.StatusBadRequest, "the order cannot be read: "+err.Error())
			return
		}
		if o.Seconds < 0 || o.Seconds > maxPause.Seconds() || len(o.By) > 200 {
			writeError(w, http.StatusBadRequest, "the order's time or name is out of range")
			return
		}
		switch err := do(o); {
		case errors.Is(err, watchdog.ErrNoTarget):
			writeError(w, http.StatusNotFound, err.Error())
		case err != nil:
			writeError(w, http.StatusInternalServerError, err.Error())
		default:
			writeJSON(w, http.StatusOK, s.watchdog())
		}
	}
}

// Events returns events of that master.
func (c *Client) Events(ctx context.Context, q event.Query) ([]event.Event, error) {
	form := url.Values{}
	if !q.After.IsZero() {
		form.Set("after", q.After.Format(time.RFC3339Nano))
	}
	if q.Unit != "" {
		form.Set("unit", q.Unit)
	}
	if q.Limit > 0 {
		form.Set("limit", strconv.Itoa(q.Limit))
	}
	var events []event.Event
	err := c.get(ctx, PathEvents+"?"+form.Encode(), &events)
	return events, err
}

// Time returns the master's clock.
func (c *Client) Time(ctx context.Context) (time.Time, error) {
	var t clock
	err := c.get(ctx, PathTime, &t)
	return t.Time, err
}

// Watchdog returns the state of that master's watchdog.
func (c *Client) Watchdog(ctx context.Context) (*WatchdogStatus, error) {
	return fetch[WatchdogStatus](ctx, c, http.MethodGet, PathWatchdog, nil)
}

// PauseWatchdog pauses it, and returns its resulting state.
func (c *Client) PauseWatchdog(ctx context.Context, o PauseRequest) (*WatchdogStatus, error) {
	return c.order(ctx, PathWatchdogPause, o)
}

// ResumeWatchdog ends a pause, and returns the watchdog's resulting state.
func (c *Client) ResumeWatchdog(ctx context.Context, o PauseRequest) (*WatchdogStatus, error) {
	return c.order(ctx, PathWatchdogResume, o)
}

func (c *Client) order(ctx context.Context, path string, o PauseRequest) (*WatchdogStatus, error) {
	body, err := json.Marshal(o)
	if err != nil {
		return nil, fmt.Errorf("send an order to %s: %w", path, err)
	}
	return fetch[WatchdogStatus](ctx, c, http.MethodPost, path, bytes.NewReader(body))
}
