package kubeconfig

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	tlsHandshake = 0x16             // the first byte of every TLS client
	clientLimit  = 10 * time.Second // for a client's first bytes, and for its end after the server's
)

// forwarder passes connections on to the masters that a file names.
type forwarder struct {
	path string
	idle time.Duration // it leaves after this long without a connection

	mu      sync.Mutex
	masters []master
	ca      []byte
	routes  []*route // the route that was picked last is first
}

// run serves l until it has been idle, or ctx ends. It closes l.
func (f *forwarder) run(ctx context.Context, l net.Listener) {
	var (
		mu      sync.Mutex
		open    int
		serving sync.WaitGroup
	)
	leave := func() { _ = l.Close() }
	defer context.AfterFunc(ctx, leave)()
	idle := time.AfterFunc(f.idle, leave)
	defer idle.Stop()
	count := func(n int) {
		mu.Lock()
		defer mu.Unlock()
		idle.Stop()
		open += n
		if open == 0 {
			idle.Reset(f.idle)
		}
	}
	for {
		client, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			break
		}
		if err != nil { // such as too many open files
			sleep.For(ctx, 100*time.Millisecond)
			continue
		}
		count(1)
		serving.Go(func() {
			defer count(-1)
			f.serve(ctx, client)
		})
	}
	serving.Wait()
	for _, r := range f.routes {
		r.probes.CloseIdleConnections()
	}
}

func (f *forwarder) serve(ctx context.Context, client net.Conn) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	context.AfterFunc(ctx, func() { _ = client.Close() })
	in := bufio.NewReader(client)
	_ = client.SetReadDeadline(time.Now().Add(clientLimit))
	first, err := in.Peek(1)
	if err != nil {
		return
	}
	if first[0] != tlsHandshake {
		if line, _ := in.ReadSlice('\n'); string(line) == greeting(f.path) {
			_ = json.NewEncoder(client).Encode(f.answer(ctx)) // the plugin reports it
		}
		return
	}
	_ = client.SetReadDeadline(time.Time{})
	r, server := f.connect(ctx)
	if server == nil {
		return // the plugin's next run says why
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	go func() {
		defer end()
		f.watch(ctx, r)
	}()
	go func() {
		defer end()
		_, _ = io.Copy(server, in)
		_, _ = io.Copy(io.Discard, in) // closing with unread bytes would discard the server's last bytes
	}()
	_, _ = io.Copy(client, io.TeeReader(server, &r.received))
	if c, ok := client.(*net.TCPConn); ok && c.CloseWrite() == nil {
		sleep.For(ctx, clientLimit)
	}
}

func (f *forwarder) answer(ctx context.Context) answer {
	a := answer{Forwarder: os.Getpid()}
	if r, err := f.pick(ctx, f.current()); r == nil {
		a.Error = fmt.Sprintf("no master in %s responds:\n%v", f.path, err)
	}
	return a
}

// connect returns a connection to the best master, or nil.
func (f *forwarder) connect(ctx context.Context) (*route, net.Conn) {
	for routes := f.current(); ; {
		r, _ := f.pick(ctx, routes)
		if r == nil {
			return nil, nil
		}
		if conn, err := r.dial(ctx); err == nil {
			return r, conn
		}
		routes = without(routes, r)
	}
}

// pick is the function pick, which also makes its choice the first one to be asked next time.
func (f *forwarder) pick(ctx context.Context, routes []*route) (*route, error) {
	r, err := pick(ctx, routes, probe)
	f.mu.Lock()
	defer f.mu.Unlock()
	if slices.Contains(f.routes, r) {
		f.routes = append([]*route{r}, without(f.routes, r)...)
	}
	return r, err
}

// current returns the routes to the masters that the file names now; if it is unreadable, the former routes.
func (f *forwarder) current() []*route {
	f.mu.Lock()
	defer f.mu.Unlock()
	if file, s, err := load(f.path); err == nil {
		if ca := s.credentials(file).CA; !bytes.Equal(ca, f.ca) || !reflect.DeepEqual(s.Masters, f.masters) {
			f.masters, f.ca, f.routes = s.Masters, ca, routesTo(s.Masters, ca)
		}
	}
	return f.routes
}

func without(routes []*route, r *route) []*route {
	return slices.DeleteFunc(slices.Clone(routes), func(other *route) bool { return other == r })
}
