package etcddata

import (
	"fmt"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/config/layout"
)

// Discard is an operator's decision that a machine gives up its data for that of other masters.
type Discard struct {
	MemberID string   `json:"memberID"` // the machine's member; the order ends with it
	Keep     []string `json:"keep"`     // the masters whose cluster it joins
}

// Request records d for the machine's agent. It returns ErrOtherMember if the machine is no longer
// that member.
func (d Discard) Request(stateDir string) error {
	in, err := ReadIntent(stateDir)
	if err != nil {
		return err
	}
	if in.MemberID != d.MemberID || len(d.Keep) == 0 {
		return fmt.Errorf("%w: the order is for %q, this is %s", ErrOtherMember, d.MemberID, in.MemberID)
	}
	return writeJSON(stateDir, layout.EtcdDiscardName, d)
}

// Discarded returns the masters for whose data this machine is to give up its own, or nil.
func Discarded(stateDir string) []string {
	d, err := jsonfile.Read[Discard](filepath.Join(stateDir, layout.EtcdDiscardName))
	if err != nil {
		return nil
	}
	if in, err := ReadIntent(stateDir); err != nil || in.MemberID != d.MemberID {
		return nil
	}
	return d.Keep
}

// CancelDiscard returns the commands with which an operator withdraws the order, on its machine.
func CancelDiscard(stateDir string) string {
	return fmt.Sprintf("systemctl stop hactl-agent; rm -f %s %s; systemctl start hactl-agent hactl-etcd",
		filepath.Join(stateDir, layout.EtcdDiscardName), filepath.Join(stateDir, layout.EtcdRejoinName))
}
