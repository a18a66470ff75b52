package apiclient

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/sleep"
)

// The pauses before the next attempt, unless the server asks for a longer one. Each failure in a row
// doubles the pause, so that many clients do not keep a server or a balancer busy with refusing them.
const (
	again      = 10 * time.Millisecond
	againSoon  = 200 * time.Millisecond // the most without an answer: how late a server's return is noticed
	againLater = time.Second            // the most after a refusal
)

// Follow tells of the objects at path until ctx ends, like the informers of Kubernetes' own programs.
// It lists them, then watches them, and continues from the last change when a watch ends, which
// balancers and servers cause now and then. It only lists them again if the server no longer has
// that change.
//
// listed gets each list and its resource version. changed gets each change after that: kind is
// ADDED, MODIFIED or DELETED.
func (c *Client) Follow(ctx context.Context, path string, listed func(version string, objects []json.RawMessage), changed func(kind string, object json.RawMessage)) {
	version := ""
	refusals := backoff.Backoff{Base: again, Max: againLater, Jitter: -1}
	breaks := backoff.Backoff{Base: again, Max: againSoon, Jitter: -1}
	for ctx.Err() == nil {
		began, from := time.Now(), version
		var err error
		if version == "" {
			var all []json.RawMessage
			if all, version, err = list[json.RawMessage](ctx, c, path, nil); err == nil {
				listed(version, all)
			}
		}
		if err == nil {
			err = c.Watch(ctx, path+"?watch=1&allowWatchBookmarks=true&resourceVersion="+version, func(kind string, object json.RawMessage) error {
				var o metav1.PartialObjectMetadata
				if err := json.Unmarshal(object, &o); err != nil {
					return err
				}
				version = o.ResourceVersion
				if kind != "BOOKMARK" {
					changed(kind, object)
				}
				return nil
			})
		}
		if version != from || time.Since(began) > againSoon {
			breaks.Reset()
		}
		var pause time.Duration
		if refused := (*Error)(nil); !errors.As(err, &refused) {
			refusals.Reset()
			pause = breaks.Next()
		} else if next := refusals.Next(); refused.After > 0 {
			pause = refused.After
		} else {
			pause, version = next, ""
		}
		sleep.For(ctx, pause)
	}
}
