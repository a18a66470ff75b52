package relay

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Page is the dashboard of a master. Requests reach it through a socket that ssh forwards.
type Page struct{ dir string }

// NewPage returns a Page, which the caller must close.
func NewPage() (*Page, error) {
	dir, err := os.MkdirTemp("/tmp", "hactl-page") // $TMPDIR may be too long for a socket's path
	return &Page{dir}, err
}

// Close removes the socket.
func (p *Page) Close() { _ = os.RemoveAll(p.dir) }

func (p *Page) socket() string { return filepath.Join(p.dir, "socket") }

// Handler passes on requests with their host names, which the master checks.
func (p *Page) Handler() http.Handler {
	return &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "master" },
		Transport: &http.Transport{DialContext: p.dial, DisableKeepAlives: true},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, fmt.Sprintf("the master does not respond, or its sshd does not allow TCP forwarding: %v", err), http.StatusBadGateway)
		},
	}
}

// dial waits for the socket, which is missing while Run starts.
func (p *Page) dial(ctx context.Context, _, _ string) (conn net.Conn, err error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	err = steps.Wait{Every: 50 * time.Millisecond}.Retry(ctx, func(ctx context.Context) (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", p.socket())
		return err
	})
	return conn, err
}

// Run runs hactl dashboard on h and forwards it, until ctx ends or one of the two fails. It may then be
// called again, with another master.
func (p *Page) Run(ctx context.Context, h *remote.Host) error {
	defer os.Remove(p.socket())
	g, both := errgroup.WithContext(ctx)
	printed, stdout := io.Pipe()
	g.Go(func() error {
		defer stdout.Close()
		if err := h.Run(both, remote.Command{Args: hactl(nil, "dashboard", "--listen=127.0.0.1:0"), Stdout: stdout}); err != nil {
			return err
		}
		return errors.New("it was stopped")
	})
	g.Go(func() error {
		line, err := bufio.NewReader(printed).ReadString('\n')
		go func() { _, _ = io.Copy(io.Discard, printed) }()
		if err != nil {
			return nil // the command has ended, and says why
		}
		at, err := netip.ParseAddrPort(strings.Trim(strings.TrimPrefix(line, "http:"), "/\n"))
		if err != nil || !at.Addr().IsLoopback() {
			return fmt.Errorf("it printed %q, and no loopback address", line)
		}
		return h.Forward(both, p.socket(), at.String())
	})
	if err := g.Wait(); ctx.Err() == nil {
		return fmt.Errorf("the dashboard on %s: %w", h.Name(), err)
	}
	return nil
}
