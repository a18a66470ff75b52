package retire

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/test/must"
)

var commands = map[string]func(context.Context, Options) (Result, error){"leave": Leave, "reset": Reset}

// node returns the layout of a machine that has joined as a worker.
func node(t *testing.T, alsoMaster bool) layout.Layout {
	l := layout.Layout{Root: t.TempDir()}
	record := fmt.Appendf(nil, `{"version": 1, "cluster": "prod", "node": "w1", "master": %t}`, alsoMaster)
	must.Do(t, errors.Join(l.MkdirAll(), os.WriteFile(filepath.Join(l.State(), layout.WorkerJournalName), record, 0o600)))
	return l
}

func TestTheNodeStaysIfTheMasterCannotGo(t *testing.T) {
	refused := errors.New("refused")
	for name, do := range commands {
		_, err := do(t.Context(), Options{
			Layout:  node(t, true),
			Confirm: func(string) (bool, error) { return true, nil },
			Node:    func() (worker.Config, func(), error) { return worker.Config{}, nil, errors.New("the node came first") },
			Master:  func() (converge.Config, func(), error) { return converge.Config{}, nil, refused },
		})
		if !errors.Is(err, refused) {
			t.Errorf("%s: %v, want the master's refusal", name, err)
		}
	}
}

func TestADeclinedCommandDoesNothing(t *testing.T) {
	for name, do := range commands {
		asked := 0
		r, err := do(t.Context(), Options{
			Layout:  node(t, false),
			Confirm: func(string) (bool, error) { asked++; return false, nil },
			// It has no record of a worker, and no host to act on.
			Node: func() (worker.Config, func(), error) {
				return worker.Config{Layout: layout.Layout{Root: t.TempDir()}}, func() {}, nil
			},
		})
		if err != nil || r != (Result{}) || asked != 1 {
			t.Errorf("%s: %+v, %v after %d questions", name, r, err, asked)
		}
	}
}
