package helm

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// revision is a release as helm prints and stores it.
type revision struct {
	Manifest    string
	Config      map[string]any
	Hooks       []hook
	ApplyMethod string `json:"apply_method"` // Helm 4's: ssa or csa

	objects objects
	spared  objects // by an uninstall
}

func (c Client) read(ctx context.Context, id ID, args ...string) (r revision, err error) {
	out, err := c.helm(ctx, id, append(args, "--output=json")...)
	if err != nil {
		return r, err
	}
	return parseRevision(out, id.Namespace)
}

func parseRevision(text []byte, namespace string) (r revision, err error) {
	if err := json.Unmarshal(text, &r); err != nil {
		return r, err
	}
	for i, h := range r.Hooks {
		if r.Hooks[i].objects, err = parse([]byte(h.Manifest), namespace); err != nil {
			return r, fmt.Errorf("the hook %s: %w", h, err)
		}
	}
	docs, errDocs := documents([]byte(r.Manifest))
	r.objects, err = objectsIn(docs, namespace)
	r.spared, _ = objectsIn(slices.DeleteFunc(docs, func(doc map[string]any) bool { // any policy counts, but not that of a List's item
		_, has := (&unstructured.Unstructured{Object: doc}).GetAnnotations()[resourcePolicy]
		return !has
	}), namespace)
	return r, cmp.Or(errDocs, err)
}

// stored reads a revision from its Secret. helm status needs a route to the API, and with Helm 4 all of the release's kinds.
func (c Client) stored(ctx context.Context, id ID, number int) (r revision, err error) {
	out, err := c.Kubectl(ctx, nil, "get", "secret", id.record(number), "--namespace="+id.Namespace, "--output=jsonpath={.data.release}")
	if err != nil {
		return r, err
	}
	zipped := base64.NewDecoder(base64.StdEncoding, base64.NewDecoder(base64.StdEncoding, bytes.NewReader(out))) // Helm's, in a Secret's
	var text []byte
	unzipped, err := gzip.NewReader(zipped)
	if err == nil {
		text, err = io.ReadAll(unzipped)
	}
	if err != nil {
		return r, fmt.Errorf("read revision %d of release %s: %w", number, id, err)
	}
	return parseRevision(text, id.Namespace)
}

// revisions returns the current revision, and those of the others that exist besides it.
func (c Client) revisions(ctx context.Context, id ID, current int, others []int) (r revision, byNumber map[int]revision, err error) {
	r, err = c.stored(ctx, id, current)
	byNumber = map[int]revision{}
	for _, number := range others {
		if err == nil && number != current && number > 0 {
			byNumber[number], err = c.stored(ctx, id, number)
		}
	}
	return r, byNumber, err
}
