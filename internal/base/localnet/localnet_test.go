package localnet

import (
	"errors"
	"net/netip"
	"os"
	"syscall"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestHas(t *testing.T) {
	for address, want := range map[string]bool{"127.0.0.1": true, "::ffff:127.0.0.1": true, "127.0.0.2": false, "0.0.0.0": false} {
		if got := Has(netip.MustParseAddr(address)); got != want {
			t.Errorf("Has(%s) = %v", address, got)
		}
	}
}

func TestControlReturnsBothKindsOfErrors(t *testing.T) {
	f := must.Get(os.Open(os.DevNull))(t)
	if err := Control(f, func(fd int) error { return syscall.Listen(fd, 1) }); !errors.Is(err, syscall.ENOTSOCK) {
		t.Errorf("a file that listens: %v", err)
	}
	if err := f.Close(); err != nil || Control(f, func(int) error { return nil }) == nil {
		t.Errorf("no error for a closed file; Close: %v", err)
	}
}
