package egress

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
)

// Dial connects to target through the proxy at socket, as the API server does. The caller must speak
// first in the connection.
func Dial(ctx context.Context, socket, target string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	return connect(ctx, conn, target)
}

// connect asks the proxy at the other end of conn for target. It closes conn if that fails.
func connect(ctx context.Context, conn net.Conn, target string) (net.Conn, error) {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	fmt.Fprintf(conn, "CONNECT %s HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n", target)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	switch {
	case !stop():
		return nil, errNoAnswer
	case err != nil:
	case resp.StatusCode != http.StatusOK:
		_, reason, _ := strings.Cut(resp.Status, " ")
		err = errors.New(reason)
	default:
		return conn, nil
	}
	_ = conn.Close()
	return nil, err
}
