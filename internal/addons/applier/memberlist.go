package applier

import (
	"context"
	"crypto/rand"
	"encoding/base64"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
)

// provideMemberlistKey creates the Secret of the built-in MetalLB's speakers before their DaemonSet. Its controller
// would do so only once it runs, and by then a kubelet pauses for up to two minutes between its attempts to mount it.
// The Secret is no object of the add-on, because its value is random, and one that exists must stay.
func (p *pass) provideMemberlistKey(ctx context.Context, it *item) error {
	if !p.BuiltIn || it.live != nil || it.Ref != (addons.Ref{Group: "apps", Kind: "DaemonSet", Namespace: "metallb-system", Name: "speaker"}) {
		return nil
	}
	key := make([]byte, 16)
	_, _ = rand.Read(key) // it never fails
	return client.IgnoreAlreadyExists(p.kube.Create(ctx, &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "Secret", "metadata": map[string]any{"namespace": it.Namespace, "name": "memberlist"},
		"stringData": map[string]any{"secretkey": base64.RawStdEncoding.EncodeToString(key)},
	}}))
}
