package health

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestProbesOpenAConnectionNowAndThen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			opened atomic.Int32
			deaf   atomic.Bool // the server accepts no more connections
		)
		probe := NewClient(nil)
		probe.Transport.(*reconnecting).DialContext = func(context.Context, string, string) (net.Conn, error) {
			if deaf.Load() {
				return nil, errors.New("refused")
			}
			opened.Add(1)
			client, server := net.Pipe()
			go answer(server)
			return client, nil
		}
		defer probe.CloseIdleConnections()
		failures := func(probes int) (n int) {
			for range probes {
				resp, err := probe.Get("http://program/livez")
				if err != nil {
					n++
					continue
				}
				_ = resp.Body.Close()
			}
			return n
		}
		if n := failures(3 * freshEvery); n != 0 || opened.Load() != 4 {
			t.Errorf("%d failures and %d connections of %d probes, want 0 and 4", n, opened.Load(), 3*freshEvery)
		}
		deaf.Store(true)
		if n := failures(freshEvery + 2); n != 3 {
			t.Errorf("%d of %d probes failed at a server that accepts no connections, want the last 3", n, freshEvery+2)
		}
	})
}

// answer replies 200 to each request on c.
func answer(c net.Conn) {
	defer c.Close()
	in := bufio.NewReader(c)
	for {
		if _, err := http.ReadRequest(in); err != nil {
			return
		}
		if _, err := io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"); err != nil {
			return
		}
	}
}

// scripted returns a transport to a server that replies to each request on a connection with the next
// of answers, and closes it after the last; "": it hangs.
func scripted(answers ...string) (*http.Transport, *atomic.Int32) {
	opened := new(atomic.Int32)
	transport := NewTransport(nil)
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		opened.Add(1)
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			in := bufio.NewReader(server)
			for _, a := range answers {
				if _, err := http.ReadRequest(in); err != nil {
					return
				}
				if a == "" {
					_, _ = io.Copy(io.Discard, in)
				}
				_, _ = io.WriteString(server, a)
			}
		}()
		return client, nil
	}
	return transport, opened
}

const probeTimeout = 5 * time.Second

// get returns the first 8 bytes of an answer, or what went wrong within probeTimeout.
func get(ctx context.Context, t *http.Transport, url string) string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err.Error()
	}
	resp, err := t.RoundTrip(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 8))
	if err != nil {
		return err.Error()
	}
	return string(text)
}

func TestTwoProbesInARow(t *testing.T) {
	const (
		head    = "HTTP/1.1 200 OK\r\n"
		one     = head + "Content-Length: 3\r\n\r\none"
		two     = head + "Content-Length: 3\r\n\r\ntwo"
		timeout = "context deadline exceeded"
		tooLong = "net/http: HTTP/1.x transport connection broken: net/http: server response headers exceeded 1048576 bytes; aborted"
	)
	for name, c := range map[string]struct {
		answers       []string
		first, second string
		connections   int32
	}{
		"kept":                 {[]string{one, two}, "one", "two", 1},
		"closed in between":    {[]string{one}, "one", "one", 2},
		"closed with a word":   {[]string{one + "HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\n\r\n"}, "one", "one", 2},
		"not to be kept":       {[]string{head + "Connection: close\r\nContent-Length: 3\r\n\r\none", two}, "one", "one", 2},
		"until the end":        {[]string{"HTTP/1.0 200 OK\r\n\r\none"}, "one", "one", 2},
		"in chunks":            {[]string{head + "Transfer-Encoding: chunked\r\n\r\n3\r\none\r\n0\r\n\r\n", two}, "one", "two", 1},
		"a hint first":         {[]string{"HTTP/1.1 103 Early Hints\r\n\r\n" + one, two}, "one", "two", 1},
		"one answer too many":  {[]string{one + two, two}, "one", "one", 2},
		"longer than is read":  {[]string{head + "Content-Length: 99\r\n\r\n12345678", two}, "12345678", "12345678", 2},
		"hangs":                {[]string{""}, timeout, timeout, 2},
		"hangs later":          {[]string{one, ""}, "one", timeout, 1},
		"hangs in the body":    {[]string{head + "Content-Length: 9\r\n\r\none", two}, timeout, timeout, 2},
		"a header without end": {[]string{head + "A: " + strings.Repeat("a", 2<<20)}, tooLong, tooLong, 2},
	} {
		synctest.Test(t, func(t *testing.T) { // which also fails if a connection stays open
			transport, opened := scripted(c.answers...)
			defer transport.CloseIdleConnections()
			first := get(t.Context(), transport, "http://program/")
			synctest.Wait()
			second := get(t.Context(), transport, "http://program/")
			if first != c.first || second != c.second || opened.Load() != c.connections {
				t.Errorf("%s: %q and %q over %d connections", name, first, second, opened.Load())
			}
			time.Sleep(time.Second) // net/http waits a moment for the rest of a body before it closes the connection
		})
	}
}

func TestAConnectionThatOpensTooLateServesTheNextProbe(t *testing.T) {
	for _, closed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			transport, _ := scripted("HTTP/1.0 200 OK\r\n\r\none")
			dial := transport.DialContext
			transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
				select {
				case <-time.After(probeTimeout + time.Second):
					return dial(ctx, network, address)
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}
			defer transport.CloseIdleConnections()
			first := get(t.Context(), transport, "http://program/")
			if closed {
				transport.CloseIdleConnections()
			}
			time.Sleep(2 * time.Second)
			if second := get(t.Context(), transport, "http://program/"); first == "one" || (second == "one") == closed {
				t.Errorf("closed in between: %v; got %q and %q", closed, first, second)
			}
		})
	}
}

func TestEachProbeGetsItsOwnAnswer(t *testing.T) {
	t.Parallel()
	var (
		transport *http.Transport
		urls      = map[string]string{}
	)
	for _, name := range []string{"a", "b"} {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.WriteString(w, name+strings.Trim(r.URL.Path, "/."))
		}))
		s.EnableHTTP2 = true
		s.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
		s.StartTLS()
		defer s.Close()
		urls[name], transport = s.URL, NewTransport(s.Client().Transport.(*http.Transport).TLSClientConfig)
	}
	defer transport.CloseIdleConnections()
	var wg sync.WaitGroup
	for name, url := range urls {
		for _, path := range []string{"1", "2", "3", "4"} {
			wg.Go(func() {
				for range 50 {
					if got := get(t.Context(), transport, url+"/"+path); got != name+path {
						t.Errorf("%s%s got %q", name, path, got)
					}
				}
			})
		}
	}
	wg.Wait()
	if got := get(t.Context(), NewTransport(nil), urls["a"]); !strings.Contains(got, "unknown authority") {
		t.Errorf("without its CA: %q", got)
	}
}

func TestAHandshakeThatHangsIsAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var closed atomic.Bool
		transport := NewTransport(nil)
		transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go func() {
				_, _ = io.Copy(io.Discard, server)
				closed.Store(true)
			}()
			return client, nil
		}
		get(t.Context(), transport, "https://program/")
		if synctest.Wait(); closed.Load() {
			t.Error("the handshake ended with its probe")
		}
		if time.Sleep(OpenWithin); !closed.Load() {
			t.Errorf("the handshake still waits after %v", OpenWithin)
		}
	})
}
