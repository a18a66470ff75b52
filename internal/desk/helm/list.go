package helm

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/labels"
)

// The labels of a revision. Helm passes them on to those that the user makes with helm upgrade or helm rollback.
const (
	digestLabel   = "hactl.dev/digest"
	revisionLabel = "hactl.dev/revision" // the revision that hactl has made
)

const (
	inKubeSystem = "--namespace=kube-system"
	markerPrefix = "hactl-helm."
)

// ID names a release.
type ID struct{ Namespace, Name string }

func (id ID) String() string { return id.Namespace + "/" + id.Name }

// marker names the ConfigMap which says that hactl has installed the release, or taken it over.
func (id ID) marker() string { return markerPrefix + id.Namespace + "." + id.Name }

// record names the Secret in which helm stores a revision.
func (id ID) record(number int) string {
	return fmt.Sprintf("sh.helm.release.v1.%s.v%d", id.Name, number)
}

// history is what the labels of a release's Secrets say.
type history struct {
	last, good     int    // revisions; good is the last that was deployed; 0: there is none
	deployed       int    // the revision with which helm compares an upgrade; 0: it takes the last
	failed         []int  // the revisions that have failed or were interrupted
	status, digest string // of the last
	origin         int    // the revision of hactl's from which the last descends
}

func (h history) exists() bool { return h.last > 0 && h.status != "uninstalled" }

func (c Client) history(ctx context.Context, id ID) (h history, err error) {
	out, err := c.Kubectl(ctx, nil, "get", "secrets", "--namespace="+id.Namespace, "--selector=owner=helm,name="+id.Name, "--no-headers", "--show-labels")
	for line := range strings.Lines(string(out)) {
		l, _ := labels.ConvertSelectorToLabelsMap(line[strings.LastIndex(line, " ")+1:]) // the API server has checked them
		revision, _ := strconv.Atoi(l["version"])
		if l["status"] == "deployed" || l["status"] == "superseded" {
			h.good = max(h.good, revision)
		}
		if l["status"] == "deployed" {
			h.deployed = max(h.deployed, revision)
		} else if l["status"] == "failed" || strings.HasPrefix(l["status"], "pending-") {
			h.failed = append(h.failed, revision)
		}
		if revision > h.last {
			h.last, h.status, h.digest = revision, l["status"], l[digestLabel]
			h.origin, _ = strconv.Atoi(l[revisionLabel])
		}
	}
	return h, err
}

func (c Client) mark(id ID) func(context.Context) error {
	marker := objects{}
	marker.add("v1", "ConfigMap", "", id.marker())
	return func(ctx context.Context) error {
		return c.write(ctx, id, marker, "apply", inKubeSystem, "--server-side")
	}
}

func (c Client) unmark(id ID) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := c.Kubectl(ctx, nil, "delete", inKubeSystem, "configmap", id.marker())
		return err
	}
}

func (c Client) marked(ctx context.Context) (all []ID, err error) {
	out, err := c.Kubectl(ctx, nil, "get", "configmaps", inKubeSystem, "--sort-by=.metadata.creationTimestamp", "--output=name")
	for object := range strings.FieldsSeq(string(out)) {
		if id, ok := strings.CutPrefix(object, "configmap/"+markerPrefix); ok {
			namespace, name, _ := strings.Cut(id, ".")
			all = append(all, ID{namespace, name})
		}
	}
	return all, err
}

// List returns hactl's releases, the newest first, except for some.
func (c Client) List(ctx context.Context, except []ID) (own []ID, err error) {
	marked, err := c.marked(ctx)
	for _, id := range slices.Backward(marked) {
		if slices.Contains(except, id) {
			continue
		}
		h, err := c.history(ctx, id)
		if err != nil {
			return nil, err
		}
		if h.exists() && h.digest != "" {
			own = append(own, id)
		}
	}
	return own, err
}
