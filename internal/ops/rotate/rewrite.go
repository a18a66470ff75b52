package rotate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

const (
	page    = 100 // Secrets that are read in one request; each can have 1.5 MB
	writers = 8
)

// rewriter makes the API servers write Secrets until none in etcd is encrypted with an old key.
//
// What is left to do is read from etcd itself, so the work can be interrupted anywhere and
// started again, and ends only when every Secret is done. Writing changes nothing in a Secret,
// but the API server stores it again, because the stored one does not use the first key.
type rewriter struct {
	Etcd   *clientv3.Client
	Prefix string // of the Secrets in etcd, such as /registry/secrets/
	// API is a client that may write every Secret through the server at URL.
	API *http.Client
	URL string
	// Written counts the rewritten Secrets.
	Written int
}

// Run rewrites every Secret whose value in etcd does not have the prefix as. It returns the etcd
// revision since which all of them have it.
func (s *rewriter) Run(ctx context.Context, as string) (revision int64, err error) {
	from, end := s.Prefix, clientv3.GetPrefixRangeEnd(s.Prefix)
	var last []string
	for {
		resp, err := s.Etcd.Get(ctx, from, clientv3.WithRange(end), clientv3.WithLimit(page))
		if err != nil {
			return 0, fmt.Errorf("read the Secrets in etcd: %w", err)
		}
		var old []string
		for _, kv := range resp.Kvs {
			if !bytes.HasPrefix(kv.Value, []byte(as)) {
				old = append(old, string(kv.Key))
			}
		}
		if len(old) > 0 {
			if slices.Equal(old, last) {
				return 0, fmt.Errorf("%s in etcd is not encrypted with the new key, although it was rewritten", old[0])
			}
			if err := s.write(ctx, old); err != nil {
				return 0, err
			}
			last = old
			continue // check the same page again
		}
		revision = resp.Header.Revision
		if !resp.More {
			return revision, nil
		}
		from = string(resp.Kvs[len(resp.Kvs)-1].Key) + "\x00"
	}
}

// write makes an API server rewrite the Secrets with these keys.
func (s *rewriter) write(ctx context.Context, keys []string) error {
	api := apiclient.Over(s.API, s.URL)
	var group errgroup.Group
	group.SetLimit(writers)
	for _, key := range keys {
		group.Go(func() error {
			namespace, name, ok := strings.Cut(strings.TrimPrefix(key, s.Prefix), "/")
			if !ok {
				return fmt.Errorf("%s in etcd is not the key of a Secret", key)
			}
			// The patch is empty. A Secret that has been deleted needs nothing.
			err := api.Patch(ctx, apiclient.Secrets.In(namespace), name, map[string]any{})
			if err != nil && !apiclient.Is(err, http.StatusNotFound) {
				return fmt.Errorf("rewrite Secret %s/%s: %w", namespace, name, err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	s.Written += len(keys)
	return nil
}

// Forgotten reports whether etcd has compacted everything before the revision. Until then,
// clients that read a long list page by page may still get the old values.
func (s *rewriter) Forgotten(ctx context.Context, revision int64) (bool, error) {
	_, err := s.Etcd.Get(ctx, s.Prefix, clientv3.WithRev(revision-1), clientv3.WithCountOnly())
	if errors.Is(err, rpctypes.ErrCompacted) {
		return true, nil
	}
	return false, err
}
