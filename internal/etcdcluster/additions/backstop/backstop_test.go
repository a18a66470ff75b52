package backstop

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// taker counts the connections that a listener gets.
func taker(t *testing.T, ln net.Listener) <-chan struct{} {
	t.Helper()
	got := make(chan struct{}, 100)
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			_ = c.Close()
			got <- struct{}{}
		}
	}()
	t.Cleanup(func() { _ = ln.Close() })
	return got
}

// All connections go to the first program while it listens, whichever came first, and all to the
// second one otherwise. None is refused.
func TestTheFirstIsPreferred(t *testing.T) {
	free := must.Get(net.Listen("tcp4", "127.0.0.1:0"))(t)
	address := free.Addr().String()
	_ = free.Close()

	behind := must.Get(ListenBehind(t.Context(), address))(t)
	second := taker(t, behind)
	connect := func(want <-chan struct{}, who string) {
		t.Helper()
		for range 20 {
			c, err := net.Dial("tcp4", address)
			if err != nil {
				t.Fatalf("refused: %v", err)
			}
			select {
			case <-want:
			case <-time.After(time.Minute):
				t.Fatalf("a connection did not reach the %s program", who)
			}
			_ = c.Close()
		}
	}
	connect(second, "second")
	for range 3 {
		ln := must.Get(Listen(address))(t)
		connect(taker(t, ln), "first")
		_ = ln.Close()
		connect(second, "second")
	}
	if err := Free(address); err != nil {
		t.Errorf("taken by the second program: %v", err)
	}
	if ln, err := net.Listen("tcp4", address); err == nil {
		_ = ln.Close()
		t.Error("a program that knows nothing of this may listen there, too")
	}
	_ = behind.Close()
	other := must.Get(net.Listen("tcp4", address))(t)
	defer other.Close()
	if err := Free(address); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("another program listens: %v", err)
	}
}

func TestNoAddress(t *testing.T) {
	if _, err := ListenBehind(t.Context(), "127.0.0.1"); err == nil {
		t.Error("no error without a port")
	}
	for _, address := range []string{"127.0.0.1", "[::1]:1", "localhost:1"} {
		if _, err := Listen(address); err == nil {
			t.Errorf("no error for %s", address)
		}
	}
}

// Each member needs three such files, and some tests run a dozen members in one process.
func TestManyFilesCanEndFirst(t *testing.T) {
	for range 3 * spare {
		f, err := os.Open(os.DevNull)
		must.Do(t, err)
		low := f.Fd()
		if f, err = EndFirst(f); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = f.Close() })
		if f.Fd() < low+spare {
			t.Fatalf("file %d became file %d", low, f.Fd())
		}
	}
}
