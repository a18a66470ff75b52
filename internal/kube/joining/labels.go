package joining

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// NewLabel is the label with which a node asks for its labels in cluster.yaml, since it may not set
// some of them itself.
const NewLabel = "hactl/new"

// The ConfigMap that records which labels and taints the masters have set, and its key. The record is
// not on the nodes, which could forge it to get rid of others.
const (
	labelRecord = "hactl-node-labels"
	keyMachines = "machines.json"
)

// Relabel passes changes of the machines' labels and taints on to their nodes. It leaves nodes alone
// whose machine has not changed since the last call, or is no longer named. s may be nil.
func Relabel(ctx context.Context, api *apiclient.Client, s *Settings) error {
	if s == nil {
		return nil
	}
	var have corev1.ConfigMap
	if err := api.Get(ctx, configMaps, labelRecord, &have); err != nil && !apiclient.Is(err, http.StatusNotFound) {
		return fmt.Errorf("read ConfigMap %s: %w", labelRecord, err)
	}
	var before Settings
	_ = json.Unmarshal([]byte(have.Data[keyMachines]), &before.Machines) // without a record, nothing is removed
	for _, is := range s.Machines {
		was, _ := before.Machine(is.Name)
		if maps.Equal(was.Labels, is.Labels) && slices.Equal(was.Taints, is.Taints) {
			continue
		}
		if err := Label(ctx, api, is.Name, was, is); err != nil {
			return err
		}
	}
	text, err := json.Marshal(s.Machines)
	if err != nil {
		return err
	}
	return publish(ctx, api, labelRecord, map[string]string{keyMachines: string(text)}, true)
}

// LabelNew gives nodes that ask for it their labels and taints, until the time lasting has passed.
// Several masters can call it at the same time.
func LabelNew(ctx context.Context, api *apiclient.Client, s *Settings, lasting time.Duration) error {
	return reconcile(ctx, api, apiclient.Nodes, url.Values{"labelSelector": {NewLabel}}, lasting, func(ctx context.Context, n corev1.Node) error {
		m, named := s.Machine(n.Name)
		if !named {
			return nil // another master may have a newer configuration
		}
		return Label(ctx, api, m.Name, Machine{}, m)
	})
}

// Label gives a node the labels and taints of is, and removes those that only was has. It is no error if
// there is no such node.
func Label(ctx context.Context, api *apiclient.Client, node string, was, is Machine) (err error) {
	for range labelAttempts {
		var n struct {
			Metadata metav1.ObjectMeta
			Spec     struct{ Taints []object } // they are written back, also with fields that corev1.Taint lacks
		}
		if err = api.Get(ctx, apiclient.Nodes, node, &n); err == nil {
			labels := object{NewLabel: nil}
			for key := range was.Labels {
				labels[key] = nil
			}
			for key, value := range is.Labels {
				labels[key] = value
			}
			// A patch replaces the whole list of taints, so it must not apply to a node that has changed.
			err = api.Patch(ctx, apiclient.Nodes, node, object{
				"metadata": object{"resourceVersion": n.Metadata.ResourceVersion, "labels": labels},
				"spec":     object{"taints": retaint(n.Spec.Taints, was.Taints, is.Taints)},
			})
		}
		if !apiclient.Is(err, http.StatusConflict) {
			break
		}
	}
	if err == nil || apiclient.Is(err, http.StatusNotFound) {
		return nil
	}
	return fmt.Errorf("set the labels and taints of node %s: %w", node, err)
}

// labelAttempts is how often Label tries. Several controllers write to a node in its first second.
const labelAttempts = 20

// retaint returns have without the taints in was, and with those in is. A taint is identified by its key
// and effect.
func retaint(have []object, was, is []string) []object {
	for i, text := range slices.Concat(was, is) {
		rest, effect, _ := strings.Cut(text, ":")
		key, value, _ := strings.Cut(rest, "=")
		have = slices.DeleteFunc(have, func(t object) bool { return t["key"] == key && t["effect"] == effect })
		if i >= len(was) {
			have = append(have, object{"key": key, "value": value, "effect": effect})
		}
	}
	return have
}
