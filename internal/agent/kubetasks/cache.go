package kubetasks

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status"
)

// An API server answers most reads from a cache, which it keeps up to date by asking etcd for later
// revisions. If etcd's data is replaced under it, it serves the old data forever, and is ready.

const (
	cacheEvery = 10 * time.Second
	// cacheLag is how far a cache may be behind. etcd tells it the revision every five seconds.
	cacheLag = 2 * time.Minute
	// cacheQuery lists nothing, from the cache, and so returns the cache's revision. Leases are not audited.
	cacheQuery = "resourceVersion=0&fieldSelector=metadata.name%3Dhactl-probe"
)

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

// CacheCheck reports what this master's API server serves. It kills one that is ahead of etcd, which
// is proof of another history.
type CacheCheck struct {
	part.Env

	cache atomic.Pointer[status.Cache]
	api   *apiclient.Client // kept between the checks, since a handshake costs more than all the rest; nil: none
	stamp string            // of the kubeconfig from which api was made
}

// Report returns what the API server served at the last check; nil: unknown.
func (c *CacheCheck) Report() *status.Cache { return c.cache.Load() }

// Run checks until ctx ends.
func (c *CacheCheck) Run(ctx context.Context) error {
	if args := c.Cluster.APIServer.ExtraArgs; args["etcd-servers"] != "" || strings.Contains(args["etcd-servers-overrides"], "leases") {
		return supervise.ErrDone // its revisions are those of another etcd
	}
	defer c.disconnect()
	var judge cacheJudge
	return supervise.Every(ctx, cacheEvery, func(ctx context.Context) error {
		cached, stored, err := c.revisions(ctx)
		if err != nil {
			judge = cacheJudge{}
			c.disconnect()
			c.cache.Store(nil)
			return err
		}
		why, ahead := judge.judge(cached, stored, time.Now())
		c.cache.Store(&status.Cache{Revision: cached, Stale: why})
		if ahead {
			c.Record(cacheRestart(why, c.Manager.Signal(ctx, master.APIServer, syscall.SIGKILL)))
		}
		return nil
	}, func(why string) { c.Logger.Debug("the API server's cache is not compared with etcd", "err", why) })
}

// revisions returns that of the API server's cache, and then etcd's.
func (c *CacheCheck) revisions(ctx context.Context) (cached, stored int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, cacheEvery/2)
	defer cancel()
	if err := c.connect(); err != nil {
		return 0, 0, err
	}
	var list metav1.List
	if err := c.api.Do(ctx, http.MethodGet, apiclient.Leases.System().With(cacheQuery), nil, &list); err != nil {
		return 0, 0, err
	}
	cached, unreadable := strconv.ParseInt(list.ResourceVersion, 10, 64)
	resp, err := c.Etcd.Own().Get(ctx, layout.KeyProbe, clientv3.WithCountOnly())
	if err := errors.Join(unreadable, err); err != nil {
		return 0, 0, err
	}
	return cached, resp.Header.GetRevision(), nil
}

// connect makes a client, unless there is one with the present credentials.
func (c *CacheCheck) connect() (err error) {
	file := c.Layout.Kubeconfig("super-admin")
	stamp := atomicfile.Stamp(file)
	if c.api != nil && stamp == c.stamp {
		return nil
	}
	c.disconnect()
	c.stamp = stamp
	c.api, err = kube.APIAt(file, "https://"+c.Cluster.APIServerAddress(c.Self))
	return err
}

func (c *CacheCheck) disconnect() {
	if c.api != nil {
		c.api.Close()
		c.api = nil
	}
}
