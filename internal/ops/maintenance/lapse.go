package maintenance

import (
	"context"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
)

// Renew gives a machine's maintenance a new Options.Lapse, from now on. If the maintenance is already ending, Renew
// does that, too, but fails: the machine may no longer go down.
func Renew(ctx context.Context, o Options) (*Result, error) {
	return connected(ctx, o, func(ctx context.Context, s *session) (*Result, error) { return s.renew(ctx) })
}

func (s *session) renew(ctx context.Context) (*Result, error) {
	return &s.result, s.until(ctx, s.command("renew"), func(ctx context.Context) (string, error) {
		all, err := downtime.Read(ctx, s.etcd)
		if err != nil {
			return "", err
		}
		r, begun := all.Of(s.Machine)
		if !begun {
			return "", exitcode.Errorf(exitcode.Refused, "%s is not in maintenance", plain.Word(s.Machine)).WithHint("%s", s.command("begin"))
		}
		r.Lapse = s.Lapse
		if err := s.put(ctx, all, r); err != nil || r.State != status.Ending {
			return "", err
		}
		return "", exitcode.Errorf(exitcode.Failed, "the maintenance of %s is already ending", plain.Word(s.Machine)).WithHint("%s", s.command("begin"))
	})
}

// EndLapsed is End for a record of the roster that has not changed for its Lapse. It does nothing if the record has changed by now.
func EndLapsed(ctx context.Context, o Options, all downtime.Roster) (*Result, error) {
	return connected(ctx, o, func(ctx context.Context, s *session) (*Result, error) { return s.endLapsed(ctx, all) })
}

func (s *session) endLapsed(ctx context.Context, all downtime.Roster) (*Result, error) {
	r, _ := all.Of(s.Machine)
	r.State, s.lapsed = status.Ending, true
	if written, err := all.Put(ctx, s.etcd, r); !written {
		return &s.result, err
	}
	return s.end(ctx)
}
