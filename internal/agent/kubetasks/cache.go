package kubetasks

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

// An API server answers most reads from a cache, which it keeps up to date by asking etcd for later
// revisions. If etcd's data are replaced under it, it serves the old ones for ever, and is ready.

const (
	exchangeEvery = time.Second
	cacheEvery    = 10 * time.Second
	// cacheLag is how far a cache may be behind. etcd tells it the revision every five seconds.
	cacheLag = 2 * time.Minute
	// restartWithin is more than an API server needs to finish its requests, and to start.
	restartWithin = 3 * time.Minute
	// cachePath lists nothing, from the cache, and so returns the cache's revision. Leases are not audited.
	cachePath = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases?resourceVersion=0&fieldSelector=metadata.name%3Dhactl-probe"
)

// followExchanges restarts the API server after this master's data were replaced, by whichever command,
// and only then gives it the certificate of the new generation.
func (a *Agent) followExchanges(ctx context.Context) error {
	state := a.cfg.Layout.State()
	var handled etcddata.Exchange
	label := ""
	return runEvery(ctx, exchangeEvery, func(ctx context.Context) error {
		g, unknown := etcddata.ReadGeneration(state)
		if e, ok := etcddata.LastExchange(state); ok && e != handled {
			ctx, cancel := context.WithTimeout(ctx, restartWithin)
			defer cancel()
			restarted, err := master.DropCache(ctx, a.cfg.Manager, e)
			if restarted {
				a.recordCacheRestart("etcd's data were replaced", err)
			}
			if err != nil {
				return err
			}
			handled = e
		}
		if unknown == nil && g.Label() != label {
			a.certificates.ensure() // it tries again by itself
			label = g.Label()
		}
		return nil
	}, func(why string) { a.cfg.Logger.Warn("the API server may still serve replaced data", "err", why) })
}

func (a *Agent) recordCacheRestart(why string, err error) {
	a.events.Record(event.Event{Source: sourceMembership, Unit: master.APIServer, Action: "restart", Reason: why, Result: result(err)})
}

// cacheJudge compares the revisions of an API server's cache with etcd's.
type cacheJudge struct {
	due   int64 // a revision that etcd had at since
	since time.Time
}

// judge returns what is wrong with a cache, or "". stored must have been read after cached.
func (j *cacheJudge) judge(cached, stored int64, now time.Time) (why string, ahead bool) {
	if j.since.IsZero() || cached >= j.due || stored < j.due {
		j.due, j.since = stored, now
	}
	switch {
	case cached > stored:
		return fmt.Sprintf("its cache is at revision %d, which etcd (at %d) has never reached", cached, stored), true
	case now.Sub(j.since) >= cacheLag:
		return fmt.Sprintf("its cache is at revision %d, and etcd passed %d more than %v ago", cached, j.due, cacheLag), false
	}
	return "", false
}

// checkCache reports what this master's API server serves. It kills one that is ahead of etcd, which
// is proof of another history.
func (a *Agent) checkCache(ctx context.Context) error {
	if args := a.cfg.Cluster.APIServer.ExtraArgs; args["etcd-servers"] != "" || strings.Contains(args["etcd-servers-overrides"], "leases") {
		<-ctx.Done() // its revisions are those of another etcd
		return nil
	}
	var judge cacheJudge
	return runEvery(ctx, cacheEvery, func(ctx context.Context) error {
		cached, stored, err := a.revisions(ctx)
		if err != nil {
			judge = cacheJudge{}
			a.cache.Store(nil)
			return err
		}
		why, ahead := judge.judge(cached, stored, time.Now())
		a.cache.Store(&status.Cache{Revision: cached, Stale: why})
		if ahead {
			a.recordCacheRestart(why, a.cfg.Manager.Signal(ctx, master.APIServer, syscall.SIGKILL))
		}
		return nil
	}, func(why string) { a.cfg.Logger.Debug("the API server's cache is not compared with etcd", "err", why) })
}

// revisions returns that of the API server's cache, and then etcd's.
func (a *Agent) revisions(ctx context.Context) (cached, stored int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, cacheEvery/2)
	defer cancel()
	k, err := pki.ReadKubeconfig(a.cfg.Layout.Kubeconfig("super-admin"))
	if err != nil {
		return 0, 0, err
	}
	api, err := apiclient.New(apiclient.Config{Server: "https://" + a.cfg.Cluster.APIServerAddress(a.self), CA: k.CA, Cert: k.Cert, Key: k.Key})
	if err != nil {
		return 0, 0, err
	}
	defer api.Close()
	var list struct {
		Metadata struct {
			ResourceVersion string `json:"resourceVersion"`
		} `json:"metadata"`
	}
	if err := api.Do(ctx, http.MethodGet, cachePath, nil, &list); err != nil {
		return 0, 0, err
	}
	cached, unreadable := strconv.ParseInt(list.Metadata.ResourceVersion, 10, 64)
	resp, err := a.etcd.members[a.etcd.own].Get(ctx, probeKey, clientv3.WithCountOnly())
	if err := errors.Join(unreadable, err); err != nil {
		return 0, 0, err
	}
	return cached, resp.Header.GetRevision(), nil
}
