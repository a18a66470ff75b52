package egress

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"slices"
	"time"
)

// A frozen pod's kernel accepts connections. Only the answer to a ClientHello shows that the pod runs,
// and a ClientHello can be sent to any number of them.

// helloPause is how long a pod may take to answer before another connection is tried as well.
const helloPause = time.Second

// proof checks a new connection, and returns the one to use. It closes conn if it fails.
type proof func(ctx context.Context, conn io.ReadWriteCloser) (io.ReadWriteCloser, error)

// readHello takes a whole ClientHello from r. If something else comes, or it does not fit r's buffer,
// it takes nothing and returns nil.
func readHello(r *bufio.Reader) []byte {
	const header, handshake = 5, 22 // the length of a TLS record's header, and its first byte
	head, err := r.Peek(header)
	if err != nil || head[0] != handshake {
		return nil
	}
	record, err := r.Peek(header + int(binary.BigEndian.Uint16(head[3:])))
	if err != nil {
		return nil
	}
	hello := slices.Clone(record)
	_, _ = r.Discard(len(hello)) // it is in the buffer
	return hello
}

// sendHello returns the first connection to target in which hello is answered, trying conn first. It
// closes the others.
func (p *Proxy) sendHello(ctx context.Context, conn io.ReadWriteCloser, via way, target string, hello []byte) (io.ReadWriteCloser, error) {
	if hello == nil {
		return conn, nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.cfg.timing.dial)
	defer cancel()
	prove := answers(hello)
	first, another := make(chan io.ReadWriteCloser, 1), via(target, prove)
	first <- conn
	return race(ctx, helloPause, func(ctx context.Context) (io.ReadWriteCloser, error) {
		select {
		case conn := <-first:
			return prove(ctx, conn)
		default:
			return another(ctx)
		}
	})
}

// answers sends hello, and waits for a byte, which it leaves to be read.
func answers(hello []byte) proof {
	return func(ctx context.Context, conn io.ReadWriteCloser) (io.ReadWriteCloser, error) {
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		r := bufio.NewReader(conn)
		_, err := conn.Write(hello)
		if err == nil {
			_, err = r.Peek(1)
		}
		if err != nil {
			_ = conn.Close()
			return nil, err
		}
		return struct {
			io.Reader
			io.WriteCloser
		}{r, conn}, nil
	}
}
