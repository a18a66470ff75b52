package etcdcluster

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap/zapcore"
)

// zapCore passes etcd's log lines to a slog.Handler.
type zapCore struct {
	handler slog.Handler
	on      logHooks
}

// logHooks are called for things that etcd tells only its log. Each may be nil.
type logHooks struct {
	// forgotten is called before Raft panics because the leader counts on entries that the log lacks.
	forgotten   func()
	serverError func(why string) // the server stops
	// refusedChange is called for a change of the members that is in Raft's log, but has no effect. It
	// runs in the goroutine that applies the log.
	refusedChange func()
	// replayedAddition is called, in the same goroutine, for each addition of a member that is read
	// again after a restart.
	replayedAddition func(id string)
}

// Enabled reports whether lines of this level are needed: those that are logged, and those among
// which the hooks' are.
func (c *zapCore) Enabled(l zapcore.Level) bool { return l >= zapcore.InfoLevel || c.logs(l) }

func (c *zapCore) logs(l zapcore.Level) bool {
	return c.handler.Enabled(context.Background(), slogLevel(l))
}

// With returns a core that adds fields to every line.
func (c *zapCore) With(fields []zapcore.Field) zapcore.Core {
	return &zapCore{handler: c.handler.WithAttrs(attrs(fields)), on: c.on}
}

// Check adds the core to the line's writers if the line is needed.
func (c *zapCore) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.logs(e.Level) || e.Level == zapcore.PanicLevel || e.Message == serverErrorLine || e.Message == refusedChangeLine || e.Message == replayedAdditionLine || e.Message == unannouncedLine {
		return ce.AddCore(e, c)
	}
	return ce
}

const (
	// serverErrorLine is the message with which etcd's server logs why it stops.
	serverErrorLine = "server error"
	// forgottenLine is the beginning of Raft's message for logHooks.forgotten; see TestOneOldImageIsNoticed.
	forgottenLine = "tocommit("
	// refusedChangeLine is its message for logHooks.refusedChange.
	refusedChangeLine = "Validation on configuration change failed"
	// replayedAdditionLine is its message for logHooks.replayedAddition.
	replayedAdditionLine = "ignore already added member"
	// unannouncedLine is its message when it could not tell the others that it is there. While a member
	// that has just started applies its log, etcd refuses that at once, and tries again without a pause:
	// thousands of times in a moment, in which the processor has better things to do. So this line waits.
	unannouncedLine = "failed to publish local member to cluster through raft"
	announcePause   = 20 * time.Millisecond
)

// Write passes one line on.
func (c *zapCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	as := attrs(fields)
	if e.Message == serverErrorLine && c.on.serverError != nil {
		for _, a := range as {
			if a.Key == "err" {
				c.on.serverError(a.Value.String())
			}
		}
	}
	if e.Message == refusedChangeLine && c.on.refusedChange != nil {
		c.on.refusedChange()
	}
	if e.Message == replayedAdditionLine && c.on.replayedAddition != nil {
		for _, a := range as {
			if a.Key == "added-peer-id" {
				c.on.replayedAddition(a.Value.String())
			}
		}
	}
	if strings.HasPrefix(e.Message, forgottenLine) && c.on.forgotten != nil {
		c.on.forgotten()
	}
	if e.Message == unannouncedLine {
		time.Sleep(announcePause)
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
