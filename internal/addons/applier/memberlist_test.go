//go:build e2e

package applier

import (
	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/test/must"
)

func memberlistKey(w *world) {
	const (
		secret  = "{apiVersion: v1, kind: Secret, metadata: {name: memberlist, namespace: metallb-system}}"
		speaker = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: speaker, namespace: metallb-system}, spec: {
  selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i}]}}}}`
	)
	create := func() {
		w.expect("metallb", addons.Waiting)
		must.Do(w.T, w.kube.Delete(w.Context(), w.live(speaker)))
	}
	w.want("metallb", "{apiVersion: v1, kind: Namespace, metadata: {name: metallb-system}}", speaker)
	create()
	w.equal("a user's MetalLB gets a key", w.live(secret) != nil, false)

	w.wantAs("metallb", func(s *addons.Spec) { s.BuiltIn = true })
	create()
	key := text(w.live(secret), "data", "secretkey")
	w.equal("the length of the key", len(key), 32)
	create()
	w.equal("the key stays", text(w.live(secret), "data", "secretkey") == key, true)
}
