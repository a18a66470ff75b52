package volumes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/volumes/barrier"
)

// A board's objects in kube-system have this label, and their namespace's name after this prefix. An annotation of the
// label's name lists the nodes that may use the board.
const boardLabel, boardPrefix = "hactl.dev/volume-set", "hactl-volume-set-"

const retryAfter = 100 * time.Millisecond

// Board is the barrier.Board of a namespace whose volumes are on several nodes: a ConfigMap with a key for each node.
type Board struct {
	API       *apiclient.Client
	Namespace string
}

func (b Board) name() string { return boardPrefix + b.Namespace }

// objects returns the board's objects. Boards finds the ConfigMap, so that is created first and deleted last.
func (b Board) objects() []object {
	meta := metav1.ObjectMeta{Name: b.name(), Labels: map[string]string{boardLabel: ""}}
	return []object{
		{apiclient.ConfigMaps, corev1.ConfigMap{ObjectMeta: meta}},
		{apiclient.Roles, rbacv1.Role{ObjectMeta: meta, Rules: []rbacv1.PolicyRule{may(meta.Name, "configmaps", "watch", "patch")}}},
		{apiclient.RoleBindings, rbacv1.RoleBinding{ObjectMeta: meta, RoleRef: rbacv1.RoleRef{Kind: "Role", Name: meta.Name}}},
	}
}

// Boards returns the nodes of each namespace's board.
func Boards(ctx context.Context, api *apiclient.Client) (map[string][]string, error) {
	all, err := apiclient.List[corev1.ConfigMap](ctx, api, apiclient.ConfigMaps.System(), url.Values{"labelSelector": {boardLabel}})
	boards := map[string][]string{}
	for _, m := range all {
		if namespace, ours := strings.CutPrefix(m.Name, boardPrefix); ours {
			boards[namespace] = strings.Fields(m.Annotations[boardLabel])
		}
	}
	return boards, err
}

// OpenTo creates the board, and lets only these nodes use it.
func (b Board) OpenTo(ctx context.Context, nodes []string) error {
	err := create(ctx, b.API, b.objects())
	if err == nil {
		err = b.API.Patch(ctx, apiclient.RoleBindings.System(), b.name(), map[string]any{"subjects": subjects(nodes...)})
	}
	if err == nil {
		metadata := map[string]any{"labels": map[string]string{boardLabel: ""}, "annotations": map[string]string{boardLabel: strings.Join(nodes, " ")}}
		err = b.API.Patch(ctx, apiclient.ConfigMaps.System(), b.name(), map[string]any{"metadata": metadata})
	}
	if err != nil {
		return fmt.Errorf("let the nodes of namespace %s copy its volumes together: %w", b.Namespace, err)
	}
	return nil
}

// Remove deletes what OpenTo has created.
func (b Board) Remove(ctx context.Context) error {
	all := b.objects()
	return remove(ctx, b.API, b.name(), append(all[1:], all[0]))
}

// Post implements barrier.Board. It tries until ctx ends.
func (b Board) Post(ctx context.Context, node string, m barrier.Mark) error {
	text, _ := json.Marshal(m) // it has only strings and numbers
	for {
		err := b.API.Patch(ctx, apiclient.ConfigMaps.System(), b.name(), map[string]any{"data": map[string]string{node: string(text)}})
		if err == nil || !sleep.For(ctx, retryAfter) {
			return err
		}
	}
}

var errDone = errors.New("the marks are as awaited")

// Await implements barrier.Board. An API server's cache may answer: outdated marks only prolong the wait.
func (b Board) Await(ctx context.Context, done func(map[string]barrier.Mark) bool) (marks map[string]barrier.Mark) {
	query := url.Values{"fieldSelector": {"metadata.name=" + b.name()}, "resourceVersion": {"0"}}
	for {
		err := apiclient.Watch(ctx, b.API, apiclient.ConfigMaps.System(), query, func(_ watch.EventType, m *corev1.ConfigMap) error {
			marks = map[string]barrier.Mark{}
			for node, text := range m.Data {
				marks[node] = decode[barrier.Mark]([]byte(text))
			}
			if done(marks) {
				return errDone
			}
			return nil
		})
		if errors.Is(err, errDone) || !sleep.For(ctx, retryAfter) {
			return marks
		}
	}
}
