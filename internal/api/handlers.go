package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/hactl/hactl/internal/base/bounded"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/status"
)

// PathNode returns a master's own report.
const PathNode = "/v1/node"

func (s *Server) routes() {
	s.mux.Handle("GET "+PathNode, answer(func(ctx context.Context) (*status.Node, error) {
		n, err := s.cfg.Node(ctx)
		if err != nil {
			return nil, err
		}
		stamped := *n
		stamped.Time = time.Now() // as late as possible, because clocks are compared with it
		return &stamped, nil
	}))
	s.mux.HandleFunc("GET "+PathTime, func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, clock{time.Now()})
	})
	offer(s.mux, PathDataStatus, s.cfg.DataStatus)
	offer(s.mux, PathGeneration, s.cfg.Generation)
	offer(s.mux, PathMissing, s.cfg.Missing)
	s.watchdogRoutes()
	s.historyRoutes()
	probes := health.Handler(s.cfg.Health)
	for _, path := range []string{"/livez", "/readyz", "/metrics"} {
		s.mux.Handle("GET "+path, probes)
	}
	for pattern, h := range s.cfg.Handlers {
		s.mux.Handle(pattern, h)
	}
	s.shown = http.NewServeMux()
	for pattern, h := range s.cfg.ReaderHandlers {
		s.mux.Handle(pattern, h)
		s.shown.Handle(pattern, h)
	}
	s.shown.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeError(w, http.StatusForbidden, "not for readers: "+r.URL.Path)
	})
}

// offer serves f's value at path, unless f is nil.
func offer[T any](mux *http.ServeMux, path string, f func(context.Context) (T, error)) {
	if f != nil {
		mux.Handle("GET "+path, answer(f))
	}
}

// answer returns f's value as JSON. If f does not return within AnswerTimeout, the client gets an
// error, and f's goroutine is left running.
func answer[T any](f func(context.Context) (T, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), AnswerTimeout)
		defer cancel()
		v, err := bounded.Call(ctx, f)
		switch {
		case err == nil:
			writeJSON(w, http.StatusOK, v)
		case ctx.Err() != nil:
			writeError(w, http.StatusGatewayTimeout, fmt.Sprintf("%s: no answer within %v", r.URL.Path, AnswerTimeout))
		default:
			writeError(w, http.StatusInternalServerError, err.Error())
		}
	})
}

// problem is the body of every refusal.
type problem struct {
	Error       string `json:"error"`
	OtherMember bool   `json:"otherMember,omitempty"` // it is etcddata.ErrOtherMember
}

func writeError(w http.ResponseWriter, code int, text string) {
	writeJSON(w, code, problem{Error: text})
}

func writeJSON(w http.ResponseWriter, code int, v any) {
	data, err := json.Marshal(v)
	if err != nil {
		code, data = http.StatusInternalServerError, []byte(`{"error":"cannot encode the response as JSON"}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(code)
	_, _ = w.Write(append(data, '\n')) // the client may be gone
}

// limited limits the body, and counts the requests.
func (s *Server) limited(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		began := time.Now()
		rec := &recorder{ResponseWriter: w, code: http.StatusOK}
		if r.ContentLength > maxBody {
			w.Header().Set("Connection", "close")
			writeError(rec, http.StatusRequestEntityTooLarge, fmt.Sprintf("a request has at most %d bytes", maxBody))
		} else {
			r.Body = http.MaxBytesReader(rec, r.Body, maxBody)
			next.ServeHTTP(rec, r)
		}
		s.met.observe(r.Pattern, rec.code, time.Since(began))
	})
}

// recorder remembers the status code.
type recorder struct {
	http.ResponseWriter
	code int
}

func (r *recorder) WriteHeader(code int) {
	r.code = code
	r.ResponseWriter.WriteHeader(code)
}

// Unwrap gives http.ResponseController access to the real writer.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }
