package dataplane

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// Many connections on one loop send small and large messages at the same time, and some clients
// leave in the middle. All data arrives as it was sent.
func TestManyTalkAtOnce(t *testing.T) {
	for _, cfg := range []Config{{}, {Hello: true}} {
		t.Run(fmt.Sprint("hello ", cfg.Hello), func(t *testing.T) {
			a, b := server(t, "a", echo), server(t, "b", echo)
			cfg.Router, cfg.Loops = routerOf(a, b), 1
			p := start(t, cfg)
			var wg sync.WaitGroup
			for i := range 150 {
				wg.Go(func() {
					c, err := net.Dial("tcp", p.addr)
					if err != nil {
						t.Error(err)
						return
					}
					defer c.Close()
					random := rand.New(rand.NewPCG(uint64(i), 0))
					if err := talkALot(c.(*net.TCPConn), random, i%5 == 0); err != nil {
						t.Errorf("connection %d: %v", i, err)
					}
				})
			}
			wg.Wait()
			eventually(t, "all connections to end", func() bool { return p.Open() == 0 })
		})
	}
}

// talkALot sends messages and compares their echoes. With leave it closes the connection before
// the last echo.
func talkALot(c *net.TCPConn, random *rand.Rand, leave bool) error {
	first := true
	for _, size := range []int{100, 1, 4000, largeRead - 1, largeRead, bufSize + 1, 200_000, 10, 10, 10, 10, 10} {
		msg := make([]byte, size)
		for i := range msg {
			msg[i] = byte(random.Uint32())
		}
		if first {
			msg, first = testHello, false
		}
		sent := make(chan error, 1)
		go func() {
			_, err := c.Write(msg)
			sent <- err
		}()
		if leave && size == 200_000 {
			_, _ = io.CopyN(io.Discard, c, 1000)
			_ = c.SetLinger(0)
			_ = c.Close()
			<-sent
			return nil
		}
		got := make([]byte, len(msg))
		if _, err := io.ReadFull(c, got); err != nil {
			return fmt.Errorf("echo of %d bytes: %w", len(msg), err)
		}
		if err := <-sent; err != nil {
			return err
		}
		if !bytes.Equal(got, msg) {
			return fmt.Errorf("echo of %d bytes differs", len(msg))
		}
	}
	return nil
}

// afterGone returns a Router that offers n unix sockets that do not exist, and then last.
func afterGone(t *testing.T, n int, last *Target) *inOrder {
	var all []*Target
	for i := range n {
		all = append(all, must.Get(NewUnixTarget(fmt.Sprint("gone", i), fmt.Sprint(t.TempDir(), "/", i)))(t))
	}
	return routerOf(append(all, last)...)
}

// Failed attempts free file descriptors that the next connections get at once. No connection gets
// another one's bytes or events.
func TestManyTryManyBackends(t *testing.T) {
	r := afterGone(t, 60, server(t, "last", echo))
	p := start(t, Config{Router: r, Hello: true, Loops: 1})
	var clients []net.Conn
	for range 100 {
		clients = append(clients, p.dial(t))
	}
	for _, c := range clients {
		must.Get(c.Write(testHello))(t)
	}
	for i, c := range clients {
		if got := read(t, c, len(testHello)); got != string(testHello) {
			t.Fatalf("client %d: wrong echo", i)
		}
	}
}
