package layout

import (
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/plain"
)

// DevInfoName is the file that marks a directory of hactl dev. The masters' roots are beside it.
const DevInfoName = "dev.json"

// Commands spells out what users type to control a master, for hints. The zero value is for a
// machine with systemd.
type Commands struct {
	DevDir string // the directory of hactl dev that the master belongs to; empty: none
}

// Commands returns the commands for the master that has this layout.
func (l Layout) Commands() Commands {
	root, err := filepath.Abs(l.path())
	dir := filepath.Dir(root)
	if _, missing := os.Stat(filepath.Join(dir, DevInfoName)); err != nil || missing != nil || dir == root {
		return Commands{}
	}
	return Commands{DevDir: dir}
}

// either returns onMachine, or the hactl dev command with the given words.
func (c Commands) either(onMachine, words string) string {
	if c.DevDir == "" {
		return onMachine
	}
	return "hactl dev " + words + " --dir " + plain.Word(c.DevDir)
}

// StartEtcd starts the master's etcd member.
func (c Commands) StartEtcd(master string) string {
	return c.either("systemctl start hactl-etcd", "start "+master)
}

// StopEtcd stops the master's etcd member.
func (c Commands) StopEtcd(master string) string {
	return c.either("systemctl stop hactl-etcd", "stop "+master)
}

// RestartAgent restarts the master's agent.
func (c Commands) RestartAgent(master string) string {
	return c.either("systemctl restart hactl-agent", "kill "+master+" agent")
}

// Status shows the cluster's status.
func (c Commands) Status() string { return c.either("hactl status", "status") }

// Recover recovers from a lost quorum.
func (c Commands) Recover() string { return c.either("hactl recover", "recover") }
