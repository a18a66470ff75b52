package master

import (
	"os"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
)

// MayAdmit refuses new masters while kubeadm can have the cluster back. They would have no way back, and
// their controllers would ignore kubeadm's.
func MayAdmit(l layout.Layout) error {
	if _, err := os.Stat(l.AdoptionDropIn()); err == nil {
		return exitcode.Errorf(exitcode.Refused, "no master can join before hactl adopt commit").WithHint("hactl adopt commit, on every master")
	}
	return nil
}
