//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/internal/agent/kubetasks"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/protect"
	"github.com/hactl/hactl/internal/kube/revoke"
	"github.com/hactl/hactl/test/identities"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func (c contents) whoCanDoWhat(t *testing.T) {
	cfg := must.Get(clientcmd.BuildConfigFromFlags("", filepath.Join(c.Dir, superAdmin)))(t)
	root := c.root("m1")
	identities.Run(t, cfg, identities.Master{Root: root, Read: os.ReadFile, Hactl: func(args ...string) (string, error) {
		return c.Hactl(t.Context(), append(args, "--root", root)...)
	}})
}

// policyIsRepaired does what the agent does once a minute.
func (c contents) policyIsRepaired(t *testing.T) {
	state := func() (specs []any) {
		for _, r := range []apiclient.Resource{apiclient.AdmissionPolicies, apiclient.PolicyBindings} {
			var o struct{ Spec any }
			if err := c.api.Get(t.Context(), r, protect.Name, &o); apiclient.Ignore(err, http.StatusNotFound) != nil {
				t.Fatal(err)
			}
			specs = append(specs, o.Spec)
		}
		return specs
	}
	set := func(what string, api *apiclient.Client, on bool, want []any) {
		t.Helper()
		testwait.For(t, what, time.Minute, func() error { // the agent may write at the same time
			err := protect.Set(t.Context(), api, on)
			if got := state(); err == nil && !reflect.DeepEqual(got, want) {
				err = fmt.Errorf("%v, want %v", got, want)
			}
			return err
		})
	}
	var whole []any
	testwait.For(t, "the agent's policy", 2*time.Minute, func() error {
		if whole = state(); slices.ContainsFunc(whole, func(spec any) bool { return spec == nil }) {
			return fmt.Errorf("there is %v", whole)
		}
		return nil
	})
	must.Do(t, errors.Join(
		send(t, c.api, http.MethodPatch, apiclient.PolicyBindings.Named(protect.Name), `{spec: {matchResources: {objectSelector: {matchLabels: {a: b}}}}}`),
		send(t, c.api, http.MethodPatch, apiclient.AdmissionPolicies.Named(protect.Name), `{spec: {validations: [{expression: "true"}]}}`),
	))
	set("a repair", c.api, true, whole)
	set("no policy, as with security.configMaps: legacy", c.api, false, []any{nil, nil})
	set("a new policy", c.api, true, whole)

	c.create(t, string(apiclient.ClusterRoles), `{metadata: {name: reader}, rules: [{apiGroups: [admissionregistration.k8s.io], resources: ["*"], verbs: [get]}]}`)
	c.create(t, string(apiclient.ClusterRoleBindings), `{metadata: {name: reader}, roleRef: {kind: ClusterRole, name: reader}, subjects: [{kind: User, name: reader}]}`)
	set("a check that writes nothing", c.api.As("reader"), true, whole)
}

// tunnelNodes runs the agent's part itself, because a dev cluster has no tunnels.
func (c contents) tunnelNodes(t *testing.T) {
	l := layout.Layout{Root: c.root("m1")}
	listed := func(when string, want ...string) {
		t.Helper()
		testwait.For(t, "the list "+when, time.Minute, func() error {
			text, err := os.ReadFile(l.TunnelNodesFile())
			if got := strings.Fields(string(text)); err == nil && !slices.Equal(got, want) {
				err = fmt.Errorf("%q, want %q", got, want)
			}
			return err
		})
	}
	start := func() (stop func()) {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = kubetasks.TunnelNodes{Layout: l, Logger: logging.Discard()}.Run(ctx) })
		return func() { cancel(); running.Wait() }
	}
	c.create(t, nodesPath, `{metadata: {name: t1}}`)
	stop := start()
	defer func() { stop() }()
	listed("at first", "t1")
	c.create(t, nodesPath, `{metadata: {name: t2, finalizers: [example.org/stay]}}`)
	c.create(t, nodesPath, `{metadata: {name: t3}}`)
	listed("after two joins", "t1", "t2", "t3")
	must.Do(t, c.api.Delete(t.Context(), apiclient.Nodes, "t2"))
	listed("while a finalizer keeps a node", "t1", "t3")
	must.Do(t, revoke.Node(t.Context(), c.api, nil, "t3"))
	listed("after a revocation", "t1")
	c.create(t, nodesPath, `{metadata: {name: t3}}`) // as a restored Node, or an interrupted revocation
	c.create(t, nodesPath, `{metadata: {name: t4}}`)
	listed("with the Node of a revoked machine", "t1", "t4")

	stop()
	must.Do(t, c.api.Delete(t.Context(), apiclient.Nodes, "t1"))
	stop = start()
	listed("after a deletion that the agent has missed", "t4")
	must.Do(t, send(t, c.api, http.MethodPatch, apiclient.Nodes.Named("t2"), `{metadata: {finalizers: null}}`))
	must.Do(t, c.api.Delete(t.Context(), apiclient.Nodes, "t3"))
	must.Do(t, c.api.Delete(t.Context(), apiclient.Nodes, "t4"))
	listed("without nodes")
}
