package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
)

func TestASupervisorThatStartsAgainIsNotified(t *testing.T) {
	for _, address := range []string{filepath.Join(t.TempDir(), "n"), fmt.Sprint("@podmaster-test-", os.Getpid())} {
		send := notifySocket(address)
		for _, state := range []string{"READY=1", "WATCHDOG=1"} {
			supervisor, err := net.ListenPacket("unixgram", address)
			if err != nil {
				t.Fatal(err)
			}
			if err := send(state); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, 100)
			if n, _, err := supervisor.ReadFrom(got); err != nil || string(got[:n]) != state {
				t.Errorf("%s: got %q, %v", address, got[:n], err)
			}
			_ = supervisor.Close()
			_ = os.Remove(address)
		}
	}
}
