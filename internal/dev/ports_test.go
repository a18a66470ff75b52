package dev

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestCheckFreeNamesWhoHasThePort(t *testing.T) {
	for _, listen := range []string{"127.0.0.1:0", ":0"} {
		ln := must.Get(net.Listen("tcp", listen))(t)
		addr := fmt.Sprint("127.0.0.1:", ln.Addr().(*net.TCPAddr).Port)
		want := fmt.Sprintf("%s is taken by process %d", addr, os.Getpid())
		if err := checkFree([]string{addr}, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("listening on %s: %v, want %q", listen, err, want)
		}
		ln.Close()
		if err := checkFree([]string{addr}, nil); err != nil {
			t.Errorf("after closing %s: %v", listen, err)
		}
	}
}
