//go:build e2e

package endpoints

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/apiserver"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// A real API server advertises 192.0.2.2. The lease of 192.0.2.1 is a copy of its own that never
// expires, so only the keeper can end it. What the keeper writes must equal what the server has written.
func TestARealAPIServerAgrees(t *testing.T) {
	const live, lost, prefix = "192.0.2.2", "192.0.2.1", "/registry/masterleases/"
	ctx := t.Context()
	server := apiserver.Start(t, "--advertise-address="+live, "--endpoint-reconciler-type=lease")

	leads := true
	k := &keeper{
		leads:  func(context.Context) bool { return leads },
		member: server.Etcd.Client(), prefix: prefix, log: slog.New(slog.DiscardHandler),
		connect: func() (*apiclient.Client, error) { return kube.API(server.Kubeconfig) },
	}
	api := must.Get(k.connect())(t)
	defer api.Close()
	read := func() (text string) {
		for _, path := range []string{endpointsPath, slicePath} {
			var o struct{ Subsets, Endpoints, Ports any }
			err := api.Do(ctx, http.MethodGet, path, nil, &o)
			text = fmt.Sprint(text, o, err)
		}
		return text
	}
	shows := func(address string) (text string) {
		testwait.For(t, address+" in both objects", 3*time.Minute, func() error {
			if text = read(); strings.Count(text, address+"]") != 2 {
				return errors.New(text)
			}
			return nil
		})
		return text
	}
	follows := func(h health, want string) {
		t.Helper()
		testwait.For(t, "the keeper", 3*time.Minute, func() error {
			if _, err := k.follow(ctx, h); err != nil || k.writing {
				return fmt.Errorf("it still writes: %v", err) //nolint:errorlint // it may be nil
			}
			return nil
		})
		if got := read(); got != want {
			t.Fatalf("with %v:\n%s\nthe API server had written:\n%s", h, got, want)
		}
	}

	one := shows(live)
	got, err := k.member.Get(ctx, prefix+live)
	if err != nil || len(got.Kvs) != 1 {
		t.Fatalf("the lease is not where it is expected: %v, %v", got, err)
	}
	_, err = k.member.Put(ctx, prefix+lost, strings.ReplaceAll(string(got.Kvs[0].Value), live, lost))
	must.Do(t, err)
	two := shows(lost)
	follows(health{live: false, lost: false}, two)
	leads = false
	follows(health{live: true, lost: false}, two)
	leads = true

	// The first attempt fails after the lease is gone.
	connect := k.connect
	k.connect = func() (*apiclient.Client, error) { return nil, errors.New("no API") }
	if _, err := k.follow(ctx, health{live: true, lost: false}); err == nil {
		t.Fatal("no error")
	}
	k.connect = connect
	follows(health{live: true, lost: false}, one)
	follows(health{live: true, lost: true}, two)
	if settled, err := k.follow(ctx, health{live: true, lost: true}); !settled || err != nil {
		t.Errorf("it does not come to rest: %v", err)
	}
	// Nobody renews the lease that was put back.
	got, err = k.member.Get(ctx, prefix+lost)
	if err != nil || len(got.Kvs) != 1 || got.Kvs[0].Lease == 0 {
		t.Errorf("it would never expire: %v, %v", got, err)
	}
}
