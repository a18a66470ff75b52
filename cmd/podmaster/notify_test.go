package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestASupervisorThatStartsAgainIsNotified(t *testing.T) {
	for _, address := range []string{filepath.Join(t.TempDir(), "n"), fmt.Sprint("@podmaster-test-", os.Getpid())} {
		send := notifySocket(address)
		for _, state := range []string{"READY=1", "WATCHDOG=1"} {
			supervisor := must.Get(net.ListenPacket("unixgram", address))(t)
			must.Do(t, send(state))
			got := make([]byte, 100)
			if n, _, err := supervisor.ReadFrom(got); err != nil || string(got[:n]) != state {
				t.Errorf("%s: got %q, %v", address, got[:n], err)
			}
			_ = supervisor.Close()
			_ = os.Remove(address)
		}
	}
}
