package rotation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const patience = 2 * time.Minute

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

// cluster is an etcd cluster with the agents of some masters.
type cluster struct {
	t      *testing.T
	client *clientv3.Client
	what   string // the name of the rotation
	names  []string

	mu    sync.Mutex
	files map[string]string // by master
	stuck string            // a master whose agent cannot install files
	said  []string          // by the last command
}

func newCluster(t *testing.T, names ...string) *cluster {
	return clusterOf(t, etcdtest.Shared(t).Client(), "test", names...)
}

func clusterOf(t *testing.T, client *clientv3.Client, what string, names ...string) *cluster {
	c := &cluster{t: t, client: client, what: what, names: names, files: map[string]string{}}
	for _, name := range names {
		c.files[name] = "old"
	}
	return c
}

func (c *cluster) store() *Store { return c.storeOf(c.client) }

func (c *cluster) storeOf(client *clientv3.Client) *Store {
	c.t.Helper()
	return must.Get(NewStore(client, bytes.Repeat([]byte{7}, 32), "prod", c.what))(c.t)
}

// agents runs the agents of these masters until the test ends.
func (c *cluster) agents(names ...string) {
	var done sync.WaitGroup
	for _, name := range names {
		store := c.store()
		done.Go(func() {
			store.Follow(c.t.Context(), name, func(_ context.Context, o Spec) error { return c.install(name, o) })
		})
	}
	c.t.Cleanup(done.Wait)
}

func (c *cluster) install(name string, o Spec) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stuck == name {
		return errors.New("stuck")
	}
	_, err := o.Install(
		func(string) ([]byte, error) {
			if c.files[name] == "" {
				return nil, fs.ErrNotExist
			}
			return []byte(c.files[name]), nil
		},
		func(_ string, data []byte) error { c.files[name] = string(data); return nil },
	)
	return err
}

// rotate runs the command, and returns its messages. left has the results of the first calls of
// Renew; later calls return that nothing is left.
func (c *cluster) rotate(ctx context.Context, left ...string) ([]string, error) {
	return c.rotateIn(ctx, c.store(), left...)
}

// begin runs the command in the background, and returns a channel for its result.
func (c *cluster) begin(ctx context.Context) <-chan error {
	ended := make(chan error, 1)
	go func() {
		_, err := c.rotate(ctx)
		ended <- err
	}()
	return ended
}

func (c *cluster) rotateIn(ctx context.Context, store *Store, left ...string) ([]string, error) {
	c.say()
	err := Rotation{
		Store: store, Masters: func() ([]string, error) { return c.names, nil }, By: c.names[0], retryEvery: 5 * time.Millisecond,
		Begin: func() (Spec, error) { return Begin(before, trust, issue, alone), nil },
		Renew: func(context.Context, Spec) (string, error) {
			if len(left) == 0 {
				return "", nil
			}
			now := left[0]
			if left = left[1:]; strings.HasPrefix(now, "error") {
				return "", errors.New(now)
			}
			return now, nil
		},
		Say: func(text string) { c.say(append(c.heard(), text)...) },
	}.Run(ctx)
	return c.heard(), err
}

func (c *cluster) say(text ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.said = text
}

func (c *cluster) heard() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.said)
}

func (c *cluster) want(files string) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, have := range c.files {
		if have != files {
			c.t.Errorf("%s has %q, want %q", name, have, files)
		}
	}
}

func TestRun(t *testing.T) {
	c := newCluster(t, "m1", "m2", "m3")
	c.agents(c.names...)
	said, err := c.rotate(t.Context(), "two Secrets", "error: a webhook is down")
	if err != nil {
		t.Fatal(err, said)
	}
	c.want("new")
	text := strings.Join(said, "\n")
	at := 0
	for _, part := range []string{"trust: ", "issue: ", "two Secrets", "error: a webhook", "alone: ", "done: "} {
		i := strings.Index(text[at:], part)
		if i < 0 {
			t.Fatalf("%q is missing, or in the wrong place:\n%s", part, text)
		}
		at += i
	}
	all, err := c.client.Get(t.Context(), "/", clientv3.WithPrefix())
	if err != nil || len(all.Kvs) != 4 { // the spec and three reports
		t.Fatalf("%d keys, %v", len(all.Kvs), err)
	}
	for _, kv := range all.Kvs {
		if bytes.Contains(kv.Value, []byte(`"files"`)) {
			t.Errorf("the files are not encrypted in etcd: %s", kv.Value)
		}
	}
}

// If a command is interrupted, another one continues the rotation.
func TestInterruptedCommand(t *testing.T) {
	c := newCluster(t, "m1", "m2")
	c.stuck = "m2"
	c.agents(c.names...)
	ctx, cancel := context.WithCancel(t.Context())
	ended := c.begin(ctx)
	testwait.For(t, "m2 to be stuck", patience, func() error {
		if said := c.heard(); len(said) == 0 || !strings.Contains(said[len(said)-1], "m2: stuck") {
			return fmt.Errorf("it said %q", said)
		}
		return nil
	})
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "m2: stuck") {
		t.Errorf("interrupted: %v", err)
	}
	c.mu.Lock()
	c.stuck = ""
	c.mu.Unlock()
	said, err := c.rotate(t.Context())
	if err != nil || !strings.Contains(said[0], "continuing the rotation that m1") {
		t.Errorf("%v, %q", err, said)
	}
	c.want("new")
}

// A second command takes over, and the first one ends with an error that says so.
func TestTwoCommands(t *testing.T) {
	c := newCluster(t, "m1")
	ended := c.begin(t.Context())
	testwait.For(t, "the first command's order", patience, func() error {
		o, err := c.store().Get(t.Context())
		if o == nil {
			return fmt.Errorf("none: %w", err)
		}
		return nil
	})
	second := c.begin(t.Context())
	if err := <-ended; !errors.Is(err, ErrTakenOver) {
		t.Errorf("the first one: %v", err)
	}
	c.agents("m1")
	if err := <-second; err != nil {
		t.Errorf("the second one: %v", err)
	}
	c.want("new")
}

// A file that was changed by hand is kept, and the command names it and its master.
func TestFileChangedByHand(t *testing.T) {
	c := newCluster(t, "m1", "m2")
	c.files["m2"] = "mine"
	c.agents(c.names...)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if _, err := c.rotate(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "m2: keys: "+ErrEdited.Error()) {
		t.Errorf("%v", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.files["m2"] != "mine" || c.files["m1"] != "old new" {
		t.Errorf("%v", c.files)
	}
}
