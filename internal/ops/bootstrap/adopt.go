package bootstrap

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units"
)

// This file is what package adopt uses of bootstrap.

// Install installs the configuration, the binaries and the unit files on a machine that has the cluster's
// keys, and on which none of these units runs. It neither enables nor starts them.
func Install(ctx context.Context, cfg Config) error {
	r := newRun(cfg)
	if err := r.identify(); err != nil {
		return err
	}
	if _, err := r.begin(CommandBootstrap); err != nil {
		return err
	}
	defer r.close()
	err := r.runSteps(ctx, slices.DeleteFunc(r.steps(), func(s steps.Step) bool {
		return !slices.Contains([]string{StepPreflight, StepConfig, StepUnits}, s.Name)
	}))
	if err != nil {
		return err
	}
	r.journal.Restart, r.journal.InPlace = nil, nil
	return r.journal.finish()
}

// RefuseDuringAdoption is for commands after which an adoption could not be undone, or not be finished.
func RefuseDuringAdoption(l layout.Layout) error {
	if _, err := os.Stat(l.AdoptionFile()); err != nil {
		return nil //nolint:nilerr // whoever may not look can change nothing either
	}
	return exitcode.Errorf(exitcode.Refused, "an adoption is under way, and needs the masters and their versions to stay as they are").
		WithHint("first hactl adopt commit, or hactl adopt undo")
}

// refuseKubeadmsMaster protects the keys of a master that kubeadm runs, which are where hactl's would be.
func refuseKubeadmsMaster(l layout.Layout) error {
	manifest := filepath.Join(l.Kubernetes(), "manifests", "kube-apiserver.yaml")
	if _, err := os.Stat(manifest); err == nil {
		return exitcode.Errorf(exitcode.Refused, "kubeadm runs this master (%s), and needs the keys in %s", manifest, l.PKI()).
			WithHint("after hactl adopt undo, only remove hactl's packages; to wipe the machine: kubeadm reset first")
	}
	return nil
}

// LeaveHardwareWatchdog undoes what Install has done to the machine's watchdog, if it has one.
func LeaveHardwareWatchdog(ctx context.Context, h units.Host) error {
	if machine, whole := h.(machineHost); whole {
		return machine.LeaveHardwareWatchdog(ctx)
	}
	return nil
}
