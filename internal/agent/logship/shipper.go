package logship

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"time"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// pause is the time between two rounds while no source is behind.
	pause = 3 * time.Second
	// saveEvery limits how often the positions are written: their disk is also etcd's.
	saveEvery = 10 * time.Second
)

// Shipper sends a master's logs.
type Shipper struct {
	Master    string
	Sources   []Source
	Positions string                                       // the file that has them
	Send      func(ctx context.Context, otlp []byte) error // nil error: the store has the lines
	Report    func(error)                                  // gets the result of each round
	Logger    *slog.Logger
}

// Source is a log that can be read from a position.
type Source struct {
	name string
	// read fills b, starting after the position from. An empty position means that nothing was sent yet.
	read func(ctx context.Context, from string, b *batch) error
}

// Run ships until ctx ends.
func (s *Shipper) Run(ctx context.Context) {
	at := s.load()
	saved, savedAt := maps.Clone(at), time.Now()
	for {
		behind, err := s.round(ctx, at)
		stop := ctx.Err() != nil
		saveDue := stop || time.Since(savedAt) >= saveEvery
		if saveDue && !maps.Equal(at, saved) {
			failed := jsonfile.Compact.Write(s.Positions, at)
			if failed == nil {
				saved, savedAt = maps.Clone(at), time.Now()
			}
			err = errors.Join(err, failed)
		}
		if stop {
			return
		}
		s.Report(err)
		if !behind {
			sleep.For(ctx, pause)
		}
	}
}

// round sends one batch of each source, and advances its position in at. behind means that a source has more.
func (s *Shipper) round(ctx context.Context, at map[string]string) (behind bool, err error) {
	for _, source := range s.Sources {
		if ctx.Err() != nil {
			break
		}
		b := batch{end: at[source.name]}
		failed := source.read(ctx, b.end, &b)
		if failed == nil && len(b.lines) > 0 {
			failed = s.Send(ctx, b.otlp(s.Master, source.name))
		}
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", source.name, failed))
			continue
		}
		at[source.name], behind = b.end, behind || b.full()
	}
	return behind, err
}

// load returns the saved positions, by source.
func (s *Shipper) load() map[string]string {
	at, err := jsonfile.Read[map[string]string](s.Positions)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.Logger.Warn("the positions in the logs are lost; recent lines are sent again", "err", err)
	}
	if at == nil {
		return map[string]string{}
	}
	return at
}
