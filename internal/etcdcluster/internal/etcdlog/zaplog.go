package etcdlog

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// zapCore passes etcd's log lines to a slog.Handler.
type zapCore struct {
	handler     slog.Handler
	on          Hooks
	unannounced *throttle // shared with the cores that With returns
}

// throttle lets one line through per UnannouncedEvery.
type throttle struct {
	mu   sync.Mutex
	last time.Time
}

func (t *throttle) allows(at time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if at.Sub(t.last) < UnannouncedEvery {
		return false
	}
	t.last = at
	return true
}

// Hooks are called for things that etcd tells only its log. Each may be nil.
type Hooks struct {
	// Forgotten is called before Raft panics because the leader counts on entries that the log lacks.
	Forgotten   func()
	ServerError func(why string) // the server stops
	// RefusedChange is called for a change of the members that is in Raft's log, but has no effect. It
	// runs in the goroutine that applies the log.
	RefusedChange func()
	// ReplayedAddition is called, in the same goroutine, for each addition of a member that is read
	// again after a restart.
	ReplayedAddition func(id string)
}

// Enabled reports whether lines of this level are needed: those that are logged, and those among
// which the hooks' are.
func (c *zapCore) Enabled(l zapcore.Level) bool { return l >= zapcore.InfoLevel || c.logs(l) }

func (c *zapCore) logs(l zapcore.Level) bool {
	return c.handler.Enabled(context.Background(), slogLevel(l))
}

// With returns a core that adds fields to every line.
func (c *zapCore) With(fields []zapcore.Field) zapcore.Core {
	return &zapCore{handler: c.handler.WithAttrs(attrs(fields)), on: c.on, unannounced: c.unannounced}
}

// Check adds the core to the line's writers if the line is needed.
func (c *zapCore) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if e.Message == UnannouncedLine && !c.unannounced.allows(e.Time) {
		return ce
	}
	if c.logs(e.Level) || e.Level == zapcore.PanicLevel || e.Message == ServerErrorLine || e.Message == RefusedChangeLine || e.Message == ReplayedAdditionLine {
		return ce.AddCore(e, c)
	}
	return ce
}

const (
	// ServerErrorLine is the message with which etcd's server logs why it stops.
	ServerErrorLine = "server error"
	// ForgottenLine is the beginning of Raft's message for Hooks.forgotten; see TestOneOldImageIsNoticed.
	ForgottenLine = "tocommit("
	// RefusedChangeLine is its message for Hooks.RefusedChange.
	RefusedChangeLine = "Validation on configuration change failed"
	// ReplayedAdditionLine is its message for Hooks.ReplayedAddition.
	ReplayedAdditionLine = "ignore already added member"
	// UnannouncedLine is its message when it could not publish the member's name. While a restarted
	// member applies its log, etcd refuses that and retries without a pause, thousands of times.
	UnannouncedLine = "failed to publish local member to cluster through raft"
	// UnannouncedEvery is how often UnannouncedLine is logged at most.
	UnannouncedEvery = time.Second
)

// Write passes one line on.
func (c *zapCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	as := attrs(fields)
	if e.Message == ServerErrorLine && c.on.ServerError != nil {
		for _, a := range as {
			if a.Key == "err" {
				c.on.ServerError(a.Value.String())
			}
		}
	}
	if e.Message == RefusedChangeLine && c.on.RefusedChange != nil {
		c.on.RefusedChange()
	}
	if e.Message == ReplayedAdditionLine && c.on.ReplayedAddition != nil {
		for _, a := range as {
			if a.Key == "added-peer-id" {
				c.on.ReplayedAddition(a.Value.String())
			}
		}
	}
	if strings.HasPrefix(e.Message, ForgottenLine) && c.on.Forgotten != nil {
		c.on.Forgotten()
	}
	if !c.logs(e.Level) {
		return nil
	}
	r := slog.NewRecord(e.Time, slogLevel(e.Level), e.Message, 0)
	r.AddAttrs(as...)
	if e.LoggerName != "" {
		r.AddAttrs(slog.String("logger", e.LoggerName))
	}
	return c.handler.Handle(context.Background(), r)
}

// Sync does nothing: handlers do not buffer.
func (c *zapCore) Sync() error { return nil }

func slogLevel(l zapcore.Level) slog.Level {
	switch {
	case l <= zapcore.DebugLevel:
		return slog.LevelDebug
	case l == zapcore.InfoLevel:
		return slog.LevelInfo
	case l == zapcore.WarnLevel:
		return slog.LevelWarn
	default:
		return slog.LevelError
	}
}

func attrs(fields []zapcore.Field) []slog.Attr {
	as := make([]slog.Attr, 0, len(fields))
	for _, f := range fields {
		enc := zapcore.NewMapObjectEncoder()
		f.AddTo(enc)
		for _, k := range slices.Sorted(maps.Keys(enc.Fields)) {
			name := k
			if k == "error" {
				name = "err"
			}
			as = append(as, slog.Any(name, enc.Fields[k]))
		}
	}
	return as
}

// New returns a logger for etcd that writes to c.Logger.
func New(c etcdconf.Config, on Hooks) *zap.Logger {
	core := &zapCore{handler: c.Logger.Handler(), on: on, unannounced: &throttle{}}
	return zap.New(core, zap.WithFatalHook(fatalHook{c.Notify}))
}

// fatalHook tells the supervisor why etcd exits the process, and lets it exit, because after a
// failed write to the disk nothing is safe.
type fatalHook struct{ notify func(string) }

// OnWrite is called after the message was logged. It does not return.
func (h fatalHook) OnWrite(ce *zapcore.CheckedEntry, fields []zapcore.Field) {
	msg := ce.Message
	for _, f := range fields {
		if err, ok := f.Interface.(error); ok && f.Type == zapcore.ErrorType {
			msg += ": " + err.Error()
		}
	}
	h.notify("STATUS=etcd ended the process: " + wire.OneLine(msg))
	_ = os.Stderr.Sync()
	zapcore.WriteThenFatal.OnWrite(ce, fields)
}
