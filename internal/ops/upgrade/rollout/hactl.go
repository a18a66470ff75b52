package rollout

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/hactl/hactl/internal/ops/upgrade"
)

// Hactl is the Work for hactl's own programs. After replacing them, it runs `hactl bootstrap` of
// the new version, as a user would, so that every unit runs that version.
type Hactl struct {
	Shelf Shelf
	In    string // folder of the programs that this master's units run
	// Running returns the files of the running programs, which may have been replaced since, by name.
	Running func(context.Context) (map[string]string, error)
	// Try returns an error if the hactl in file rejects this master's configuration.
	Try func(ctx context.Context, file string) error
	// Bootstrap runs the hactl in file to bring this master's units up to date.
	Bootstrap func(ctx context.Context, file string) error
	// Prove returns an error unless the agent answers and has that version.
	Prove func(ctx context.Context, version string) error
	// Manager has installed the programs in In; nil: they are not from a package.
	Manager *Manager
	Say     func(format string, args ...any)
}

// Gather implements Work.
func (h Hactl) Gather(ctx context.Context, r upgrade.Record) error {
	if !h.Shelf.Has(r.From, nil) {
		if err := h.keep(ctx, r.From); err != nil {
			return fmt.Errorf("keep hactl %s: %w", r.From, err)
		}
	}
	if !h.Shelf.Has(r.To, r.Sums) {
		if err := h.Shelf.Fetch(ctx, r.To, r.Sums); err != nil {
			return fmt.Errorf("get hactl %s: %w", r.To, err)
		}
	}
	if h.Manager != nil && r.Packages[h.Manager.Package()] != "" {
		name := h.Manager.Package()
		if err := h.Shelf.FetchPackage(ctx, r.To, name, r.Packages[name]); err != nil {
			return err
		}
	}
	if err := h.Try(ctx, filepath.Join(h.Shelf.folder(r.To), "hactl")); err != nil {
		return err
	}
	return h.Shelf.Forget(r.From, r.To)
}

// keep stores the running programs or, if they have another version, another master's.
func (h Hactl) keep(ctx context.Context, version string) error {
	files, err := h.Running(ctx)
	if err == nil {
		err = h.Shelf.Keep(ctx, version, files)
	}
	if err != nil {
		if ferr := h.Shelf.Fetch(ctx, version, nil); ferr != nil {
			return fmt.Errorf("%w; %w", err, ferr)
		}
	}
	return nil
}

// Begun implements Work. New programs from a package do not count while the old ones still run.
func (h Hactl) Begun(r upgrade.Record, _ upgrade.Part) bool {
	files, err := h.Running(context.Background())
	if err != nil {
		return false
	}
	is, err := HactlVersion(context.Background(), files["hactl"])
	return err == nil && is == r.To
}

// Change implements Work. If the package manager fails, Change replaces the programs itself, so
// they have the right version in any case.
func (h Hactl) Change(ctx context.Context, _ upgrade.Record, _ upgrade.Part, version string) error {
	if h.Manager != nil {
		err := h.Manager.Install(ctx, filepath.Join(h.Shelf.folder(version), h.Manager.Package()))
		if err != nil {
			h.Say("the package of hactl %s was not installed, so only its programs are replaced: %v", version, err)
		}
	}
	if err := h.Shelf.Use(version, h.In); err != nil {
		return err
	}
	if err := h.Bootstrap(ctx, filepath.Join(h.In, "hactl")); err != nil {
		return err
	}
	return h.Prove(ctx, version)
}
