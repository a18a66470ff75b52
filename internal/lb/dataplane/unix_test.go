package dataplane

import (
	"errors"
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/must"
)

// unixServer handles each connection until the test ends.
func unixServer(t *testing.T, handle func(*net.UnixConn)) *Target {
	t.Helper()
	path := filepath.Join(t.TempDir(), "s")
	ln := must.Get(net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"}))(t)
	serve(t, ln, handle)
	return must.Get(NewUnixTarget("u", path))(t)
}

// A server on a unix socket speaks first and closes before the loop has seen the connection.
// The first event then also says that both directions have ended.
func TestUnixServerThatSpeaksAndLeaves(t *testing.T) {
	left := make(chan struct{}, 1)
	target := unixServer(t, func(c *net.UnixConn) {
		_, _ = io.WriteString(c, "bye")
		_ = c.Close()
		left <- struct{}{}
	})
	p := start(t, Config{Router: routerOf(target), Loops: 1})
	inside, dialled := make(chan struct{}), make(chan struct{})
	p.loops[0].post(func(l *loop) {
		close(inside)
		<-dialled
		l.accept(0)
		<-left
	})
	<-inside
	c := p.dial(t)
	close(dialled)
	if said, err := io.ReadAll(c); string(said) != "bye" || err != nil {
		t.Errorf("got %q, %v", said, err)
	}
	if s := p.Stats(); s.Retries != 0 || s.NoBackend != 0 {
		t.Errorf("stats %+v", s)
	}
}

// A client on a unix socket sends everything and closes before its backend is connected. Its
// data arrives all the same.
func TestUnixClientThatSpeaksAndLeaves(t *testing.T) {
	heard := make(chan string, 1)
	target := server(t, "a", func(c *net.TCPConn) {
		all, _ := io.ReadAll(c)
		heard <- string(all)
	})
	e := must.Get(New(Config{Router: routerOf(target), Loops: 1}))(t)
	path := filepath.Join(t.TempDir(), "front")
	ln := must.Get(net.Listen("unix", path))(t)
	ln.(*net.UnixListener).SetUnlinkOnClose(false)
	handTo(t, e, ln)
	// The client has connected and closed before the loop notices.
	c := must.Get(net.Dial("unix", path))(t)
	_, _ = io.WriteString(c, "last words")
	_ = c.Close()
	runUntilEnd(t, e)
	select {
	case got := <-heard:
		if got != "last words" {
			t.Errorf("the backend heard %q", got)
		}
	case <-time.After(patience):
		t.Error("the backend heard nothing")
	}
}

// A loop may begin to watch a listener again after a pause, just while a successor takes the
// listener over. It must not continue to watch it.
func TestListenerIsLeftAfterAPause(t *testing.T) {
	p := start(t, Config{Router: &inOrder{}, Loops: 1})
	left := make(chan error, 1)
	p.loops[0].post(func(l *loop) {
		fds := p.forgetListeners()
		l.watchListener(0, fds[0]) // as by a loop that has read the list earlier
		l.leaveListeners(fds)
		left <- unix.EpollCtl(l.ep, unix.EPOLL_CTL_DEL, int(fds[0]), nil)
		rawClose(fds[0])
	})
	if err := <-left; !errors.Is(err, unix.ENOENT) {
		t.Errorf("taking the listener out of epoll: %v, want that it was not there", err)
	}
}
