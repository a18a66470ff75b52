package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units"
)

// Choice is what follows from the decision to keep one master's data, when the masters have
// different histories.
type Choice struct {
	Keep    []string `json:"keep"`             // the masters with this data
	Discard []string `json:"discard"`          // those that give up their own, and join them
	Silent  []string `json:"silent,omitempty"` // those about which nothing is known
	// Recover says that the master has no quorum on its side, so it first begins a new generation.
	Recover bool `json:"recover,omitempty"`
}

// Choose returns what it means to keep the data of the master called name, or a refusal.
func Choose(ms []Master, name string) (Choice, error) {
	i := slices.IndexFunc(ms, func(m Master) bool { return m.Name == name })
	if i < 0 {
		return Choice{}, exitcode.Errorf(exitcode.Usage, "--keep %s: there is no such master", name).WithHint("--keep with one of %s", strings.Join(names(ms), ", "))
	}
	kept := ms[i]
	c := Choice{Keep: []string{}, Discard: []string{}, Recover: kept.Diverged != ""}
	switch {
	case !kept.Answers || !hasData(kept):
		return c, refused("%s does not answer, or its data is not intact", name).WithHint("hactl status")
	case kept.Leader == "" && !c.Recover:
		return c, refused("the cluster of %s has no quorum, so no master can join it", name).WithHint("hactl status, on %s", name)
	}
	for _, m := range ms {
		switch {
		case !m.Answers:
			c.Silent = append(c.Silent, m.Name)
		case m.MemberID == "": // a spare
		case m.Name == name, !c.Recover && m.ClusterID == kept.ClusterID && m.Diverged == "":
			c.Keep = append(c.Keep, m.Name)
		default:
			c.Discard = append(c.Discard, m.Name)
		}
	}
	if len(c.Discard) == 0 && !c.Recover {
		return c, refused("all masters that answer are in the cluster of %s: there is nothing to discard", name).WithHint("hactl status")
	}
	if c.Recover && len(c.Silent) > 0 {
		return c, refused("%s would go on as a cluster of its own, unless it is told", strings.Join(c.Silent, ", ")).
			WithHint("start it, or repair the network; then run the same command again")
	}
	return c, nil
}

// Ahead returns the masters that have diverged like the one called name, but have a newer log. To keep
// that one's data discards their later writes.
func Ahead(ms []Master, name string) []string {
	i := slices.IndexFunc(ms, func(m Master) bool { return m.Name == name && m.Diverged != "" })
	if i < 0 {
		return nil
	}
	return names(slices.DeleteFunc(slices.Clone(ms), func(m Master) bool {
		return m.Diverged == "" || m.ClusterID != ms[i].ClusterID || !m.Newer(ms[i].DataStatus)
	}))
}

// Keep carries out c, which Choose has returned for ms. It returns when the other masters have
// joined, and the revision is above all that they had. Once they have their orders, their agents join even if it is interrupted.
func Keep(ctx context.Context, cfg Config, ms []Master, c Choice) error {
	for _, m := range ms {
		cfg.seen = max(cfg.seen, m.Revision)
	}
	if c.Recover {
		chosen := cfg
		chosen.chosen = true
		if _, err := Run(ctx, chosen); err != nil {
			return err
		}
	} else if kept, ok := cfg.Cluster.MasterByName(c.Keep[0]); ok {
		converge.HoldPods(ctx, cfg.Cluster, cfg.Layout, kept, cfg.Say)
	}
	discarded := slices.DeleteFunc(slices.Clone(ms), func(m Master) bool { return !slices.Contains(c.Discard, m.Name) })
	joined, err := rejoin(ctx, cfg, discarded, c.Keep)
	if err != nil || !needsBump(joined) {
		return err
	}
	return Bump(ctx, cfg)
}

// needsBump reports whether the masters are one cluster, and clients have seen revisions that it lacks.
func needsBump(ms []Master) bool {
	return oneHistory(ms) && slices.ContainsFunc(ms, func(m Master) bool { return m.Rewound })
}

// rejoin makes ms give up their data for that of the masters in keep, and returns them once they have joined those.
func rejoin(ctx context.Context, cfg Config, ms []Master, keep []string) ([]Master, error) {
	was := map[string]string{}
	var errs []error
	for _, m := range ms {
		to, _ := cfg.Cluster.MasterByName(m.Name)
		was[m.Name] = m.MemberID
		err := api.RequestDiscard(ctx, cfg.Cluster, cfg.Layout, to, etcddata.Discard{MemberID: m.MemberID, Keep: keep})
		if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.OtherMember {
			continue // its agent has not waited for the order
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("tell the agent of %s: %w", m.Name, err))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, exitcode.Errorf(exitcode.Unreachable, "%w", err).
			WithHint("start that agent, and run the same command again; " +
				"or on that master: systemctl stop hactl-etcd; hactl etcd member replace MASTER; systemctl start hactl-etcd")
	}
	return awaitJoined(ctx, cfg, was)
}

// joinedEvery is the pause between two surveys, each of which reads all logs.
const joinedEvery = 2 * time.Second

// hasJoined reports whether m has a leader, as another member than old. Its disk may have been read just before its
// member started, and only a status with data says whether the revision needs a bump.
func hasJoined(m Master, old string) bool {
	return m.Error == "" && hasData(m) && m.Leader != "" && m.MemberID != old
}

// awaitJoined waits until each master in was has joined, and is no longer the member named there.
func awaitJoined(ctx context.Context, cfg Config, was map[string]string) (joined []Master, err error) {
	if len(was) == 0 {
		return nil, nil
	}
	ended := func(ctx context.Context, reason error) error {
		return fmt.Errorf("%w; their agents go on: %w", reason, ctx.Err())
	}
	err = steps.Wait{Every: joinedEvery, Ended: ended}.Until(ctx, func(ctx context.Context) (string, error) {
		ms, err := Survey(ctx, cfg.Cluster, cfg.Layout, cfg.Locals)
		why := ""
		for _, m := range ms {
			old, waits := was[m.Name]
			switch {
			case waits && hasJoined(m, old):
				cfg.Say("%s has joined", m.Name)
				joined = append(joined, m)
				delete(was, m.Name)
			case waits && m.Error+m.Why != "":
				why += "; " + m.Name + ": " + cmp.Or(m.Error, m.Why)
			}
		}
		if len(was) == 0 {
			return "", nil
		}
		return "not all masters have joined yet" + why, err
	})
	return joined, err
}

// dropCache restarts this master's API server with the new generation's certificate, before etcd
// answers it. The agent would do the same, but may not be running.
func (r *run) dropCache(ctx context.Context) error {
	m, supervises := r.Manager.(units.Manager)
	e, exchanged := etcddata.LastExchange(r.Layout.State())
	if !supervises || !exchanged {
		return nil
	}
	if _, err := converge.DropCache(ctx, m, e); err != nil {
		return err
	}
	host, err := master.New(r.Cluster, r.Self, r.Layout, master.Binaries{})
	if err == nil {
		_, err = host.EnsureCertificates(false)
	}
	return err
}
