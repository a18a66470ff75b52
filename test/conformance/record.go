package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// verdict is the result of one run of a spec.
type verdict struct {
	Hactl   string `json:"hactl"`             // the commit that was tested
	Failure string `json:"failure,omitempty"` // empty if it passed
	Log     string `json:"log,omitempty"`     // file with the output of a failed spec
}

// record has every verdict, by round and spec, oldest first. Failures stay in it, so that the table
// shows a spec that passed only when it was repeated.
type record struct {
	dir      string
	mu       sync.Mutex
	verdicts map[string][]verdict
}

func key(r round, s spec) string { return r.name + ": " + s.Name }

func (rec *record) file() string { return filepath.Join(rec.dir, "verdicts.json") }

func openRecord(dir string) (*record, error) {
	rec := &record{dir: dir, verdicts: map[string][]verdict{}}
	data, err := os.ReadFile(rec.file())
	if errors.Is(err, fs.ErrNotExist) {
		return rec, os.MkdirAll(dir, 0o755)
	}
	if err == nil {
		err = json.Unmarshal(data, &rec.verdicts)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", rec.file(), err)
	}
	return rec, nil
}

func (rec *record) history(r round, s spec) []verdict {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return slices.Clone(rec.verdicts[key(r, s)])
}

func (rec *record) passed(r round, s spec) bool {
	all := rec.history(r, s)
	return len(all) > 0 && all[len(all)-1].Failure == ""
}

// due returns the specs that can run here, by the name of their round. Without again, it leaves out those that have passed.
func (rec *record) due(rounds []round, specs []spec, again bool) map[string][]spec {
	due := map[string][]spec{}
	for _, r := range rounds {
		for _, s := range specs {
			if r.has(s) && r.obstacle(s) == "" && (again || !rec.passed(r, s)) {
				due[r.name] = append(due[r.name], s)
			}
		}
	}
	return due
}

// add stores a verdict and, if it is a failure, the spec's output.
func (rec *record) add(r round, s spec, v verdict, output string) error {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	k := key(r, s)
	if v.Failure != "" {
		sum := sha256.Sum256([]byte(k))
		v.Log = fmt.Sprintf("%x-%d.log", sum[:4], len(rec.verdicts[k])+1)
		if err := os.WriteFile(filepath.Join(rec.dir, v.Log), []byte(k+"\n\n"+v.Failure+"\n\n"+output), 0o644); err != nil {
			return err
		}
	}
	rec.verdicts[k] = append(rec.verdicts[k], v)
	data, err := json.MarshalIndent(rec.verdicts, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(rec.file(), data, 0o644)
}
