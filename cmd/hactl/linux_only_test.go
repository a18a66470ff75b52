package main

import (
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
)

func TestOnlyOnLinux(t *testing.T) {
	for _, tc := range []struct {
		system, path string
		refused      bool
	}{
		{"darwin", "bootstrap", true},
		{"darwin", "etcd member list", true},
		{"darwin", "token ls", true},
		{"darwin", "token create", false},
		{"darwin", "cert renew", true},
		{"darwin", "cert renew-ca", false},
		{"darwin", "status", false},
		{"darwin", "apply", false},
		{"linux", "bootstrap", false},
	} {
		c := &cli.Command{Action: func(*cli.Context) error { return nil }}
		refuseWithoutLinux(tc.system, tc.path, c)
		err := c.Action(nil)
		if (err != nil) != tc.refused || err != nil && (exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "only runs on Linux, and this is macOS")) {
			t.Errorf("%s on %s: %v", tc.path, tc.system, err)
		}
	}
}
