package lb

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/socketfile"
)

// ErrAdminTaken is returned by New and Run if another balancer uses the admin socket.
var ErrAdminTaken = errors.New("another balancer serves there")

// otherBalancerTimeout is how long another balancer on the admin socket may take to say that it is
// stopping. If it does not answer, it may still be serving.
const otherBalancerTimeout = 2 * time.Second

// Suspect starts a probe of a backend at once. It is for unreliable hints, which may have no
// other effect.
func (b *Balancer) Suspect(name string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	found := false
	for _, m := range b.members {
		if m.is(name) && m.removed.IsZero() {
			m.prober.Kick()
			found = true
		}
	}
	if !found {
		return fmt.Errorf("%w: %s", ErrNoBackend, name)
	}
	return nil
}

// SetBackends replaces the list until the source returns a different one. If the list is
// invalid, it changes nothing.
func (b *Balancer) SetBackends(list []Backend) error {
	list, err := checkList(list)
	if err != nil {
		return err
	}
	if err := b.refuseSelf(list); err != nil {
		return err
	}
	if err := b.resolveNew(context.Background(), list); err != nil {
		return err
	}
	old := b.cfg.Source
	before, _ := old(false)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.source = func(force bool) ([]Backend, error) {
		now, err := old(force)
		if err != nil || slices.Equal(now, before) {
			return list, nil
		}
		return now, nil
	}
	b.listErr, b.kept = "", false
	b.adoptLocked(list)
	return nil
}

// checkNoOtherBalancer returns an error if another balancer uses the admin socket, unless it is this one's
// predecessor, or no longer accepts connections.
func (b *Balancer) checkNoOtherBalancer() error {
	if b.cfg.AdminSocket == "" || b.cfg.Successor {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), otherBalancerTimeout)
	defer cancel()
	s, err := NewClient(b.cfg.AdminSocket).Status(ctx)
	var failed *net.OpError
	// EAGAIN: the socket's queue is full, so another balancer has it open.
	nobody := errors.As(err, &failed) && failed.Op == "dial" && !errors.Is(err, syscall.EAGAIN)
	if stopping := err == nil && s.Stopping; nobody || stopping {
		return nil
	}
	return fmt.Errorf("admin socket %s: %w", b.cfg.AdminSocket, ErrAdminTaken)
}

// listenAdmin listens on the admin socket. It makes the socket beside its path and then renames
// it, so that there is always one, and that of a dead process does not matter. It replaces the
// socket of a live balancer only as its successor, or if that one is stopping.
func (b *Balancer) listenAdmin() (net.Listener, error) {
	path := b.cfg.AdminSocket
	if path == "" {
		return nil, nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("admin socket: %w", err)
	}
	if err := b.checkNoOtherBalancer(); err != nil {
		return nil, err
	}
	tmp := fmt.Sprintf("%s.%d", path, os.Getpid())
	if err := errors.Join(socketfile.Check(path), socketfile.Remove(tmp)); err != nil {
		return nil, fmt.Errorf("admin socket: %w", err)
	}
	ln, err := net.Listen("unix", tmp)
	if err != nil {
		return nil, fmt.Errorf("admin socket: %w", err)
	}
	ln.(*net.UnixListener).SetUnlinkOnClose(false)
	if err = os.Chmod(tmp, 0o600); err == nil {
		err = os.Rename(tmp, path)
	}
	if err != nil {
		_ = ln.Close()
		_ = os.Remove(tmp)
		return nil, fmt.Errorf("admin socket: %w", err)
	}
	return ln, nil
}

func (b *Balancer) serveAdmin(ctx context.Context, ln net.Listener) error {
	srv := &http.Server{Handler: b.adminHandler(), ReadHeaderTimeout: 5 * time.Second, IdleTimeout: time.Minute}
	stop := context.AfterFunc(ctx, func() { _ = srv.Close() })
	defer stop()
	if err := srv.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("admin socket: %w", err)
	}
	return nil
}

func (b *Balancer) adminHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/status", func(w http.ResponseWriter, r *http.Request) {
		if query := r.URL.Query(); query.Has("after") {
			known, err := time.Parse(time.RFC3339Nano, query.Get("after"))
			if err != nil {
				reply(w, nil, fmt.Errorf(`after: want the time in "changed" of an earlier status: %w`, err))
				return
			}
			b.awaitChange(r.Context(), known)
		}
		reply(w, b.Status(), nil)
	})
	onBackend := func(do func(string) error) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			reply(w, struct{}{}, do(r.URL.Query().Get("backend")))
		}
	}
	mux.HandleFunc("POST /v1/drain", func(w http.ResponseWriter, r *http.Request) {
		do := b.Drain
		if r.URL.Query().Has("safely") {
			do = b.DrainSafely
		}
		reply(w, struct{}{}, do(r.URL.Query().Get("backend")))
	})
	mux.HandleFunc("POST /v1/undrain", onBackend(b.Undrain))
	mux.HandleFunc("POST /v1/suspect", onBackend(b.Suspect))
	mux.HandleFunc("POST /v1/vacate", b.serveVacate)
	mux.HandleFunc("POST /v1/abandon", b.serveAbandon)
	mux.HandleFunc("GET /v1/clients", func(w http.ResponseWriter, _ *http.Request) { reply(w, b.engine.VirtualClients(lasting), nil) })
	mux.HandleFunc("POST /v1/reload", func(w http.ResponseWriter, _ *http.Request) {
		b.Reload()
		reply(w, struct{}{}, nil)
	})
	mux.HandleFunc("PUT /v1/backends", func(w http.ResponseWriter, r *http.Request) {
		list, err := readBackends(http.MaxBytesReader(w, r.Body, maxListBytes))
		if err == nil {
			err = b.SetBackends(list)
		}
		reply(w, struct{}{}, err)
	})
	return mux
}

func readBackends(r io.Reader) (list []Backend, err error) {
	if err := json.NewDecoder(r).Decode(&list); err != nil {
		return nil, err
	}
	return checkList(list)
}

// adminError is the body of the answer to a failed admin request.
type adminError struct {
	Error string `json:"error"`
}

// errorOfCode has the errors that a Client can tell apart, by the status code of their answers.
var errorOfCode = map[int]error{
	http.StatusNotFound: ErrNoBackend, http.StatusConflict: ErrLastBackend, http.StatusServiceUnavailable: ErrHandingOver,
}

func reply(w http.ResponseWriter, v any, err error) {
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		code := http.StatusBadRequest
		for c, known := range errorOfCode {
			if errors.Is(err, known) {
				code = c
			}
		}
		w.WriteHeader(code)
		v = adminError{err.Error()}
	}
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	_ = enc.Encode(v)
}
