package main

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/ops/upgrade/rollout"
)

// ownPackage is the package from which this hactl was installed.
type ownPackage struct {
	manager *rollout.Manager // nil: it was not installed from a package
	file    string           // the file that the other masters get; empty: none
}

// checkPackageFlag returns an error if --package was given without --hactl.
func checkPackageFlag(c *cli.Context) error {
	if c.String("package") == "" || c.Bool("hactl") {
		return nil
	}
	return exitcode.Errorf(exitcode.Usage, "--package only goes with --hactl: it names hactl's own package").WithHint("--from FOLDER, for Kubernetes' programs")
}

func findPackage(ctx context.Context, file string) (ownPackage, error) {
	self, err := hactlProgram()
	if err != nil {
		return ownPackage{}, err
	}
	p := ownPackage{rollout.ManagerOf(ctx, self), file}
	if file == "" {
		return p, nil
	}
	if p.manager == nil {
		return p, exitcode.Errorf(exitcode.Usage, "--package: %s was not installed from a package", self).
			WithHint("the same command without it: the others get hactl's programs")
	}
	if err := p.manager.Check(ctx, file); err != nil {
		return p, exitcode.Errorf(exitcode.Usage, "--package: %w", err).WithHint("the file from which hactl was installed here")
	}
	return p, nil
}

// withheld returns the kind of package from which hactl was installed here if the other masters do
// not get it from this one; otherwise it is empty.
func (p ownPackage) withheld() string {
	if p.manager == nil || p.file != "" {
		return ""
	}
	return p.manager.Kind()
}

// keep stores the file where the other masters fetch it, and returns its SHA-256 by its name there.
func (p ownPackage) keep(shelf rollout.Shelf, version string) (map[string]string, error) {
	if p.file == "" {
		return nil, nil
	}
	name := p.manager.Package()
	sum, err := shelf.KeepPackage(version, name, p.file)
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Failed, "keep the package for the others: %w", err)
	}
	return map[string]string{name: sum}, nil
}
