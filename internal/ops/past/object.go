package past

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/master/testrestore"
)

// Object is one version of an object. If Unreadable is set, only its Key and Revision are known.
type Object struct {
	stored.Key
	Revision   int64
	Kind       string
	UID        types.UID
	Owners     []metav1.OwnerReference
	Deleting   bool // it has a deletionTimestamp
	Unreadable error
	// Content returns a new copy of the whole object, and whether this program knows all its fields.
	Content func() (o *unstructured.Unstructured, complete bool, err error)

	created, touched time.Time // the first and the last time in its metadata
	offset, size     int64     // of its value in Archive.values
	uninstalled      bool      // see Uninstalled
}

// String returns TYPE/NAME.
func (o *Object) String() string { return o.Word(o.Kind) }

// State has the objects that existed at some moment.
type State map[stored.Key]*Object

// Sorted returns all objects by namespace, resource and name.
func (s State) Sorted() []*Object {
	return slices.SortedFunc(maps.Values(s), func(a, b *Object) int { return a.Compare(b.Key) })
}

// One returns the object that sel names; nil: there is none. It refuses to choose among several.
func (s State) One(sel stored.Selector) (*Object, error) {
	var found *Object
	for k, o := range s {
		if !sel.Matches(k) {
			continue
		}
		if found != nil {
			return nil, exitcode.Errorf(exitcode.Usage, "%s can mean %s or %s", sel, found, o).WithHint("use one of these names")
		}
		found = o
	}
	return found, nil
}

// keep stores the value that a key has at a revision, and returns its Object.
func (a *Archive) keep(ctx context.Context, k stored.Key, key string, revision int64, value []byte) (*Object, error) {
	o := &Object{Key: k, Revision: revision, offset: a.values.size, size: int64(len(value))}
	if _, err := a.values.Write(value); err != nil {
		return nil, err
	}
	o.Content = func() (*unstructured.Unstructured, bool, error) {
		value, err := a.value(o)
		if err == nil {
			value, err = a.decrypt(key, value)
		}
		if err != nil {
			return nil, false, err
		}
		return stored.Decode(value)
	}
	object, err := a.decrypt(key, value)
	for err != nil && !errors.Is(err, testrestore.ErrKMS) && a.moreKeys(ctx) {
		object, err = a.decrypt(key, value)
	}
	var m *metav1.PartialObjectMetadata
	if err == nil {
		m, err = stored.Metadata(object)
	}
	o.Unreadable = err
	if err == nil {
		o.Kind, o.UID, o.Owners, o.Deleting = m.Kind, m.UID, m.OwnerReferences, m.DeletionTimestamp != nil
		o.created, o.touched, o.uninstalled = m.CreationTimestamp.Time, lastTouched(m), Uninstalled(m)
	}
	return o, nil
}

func (a *Archive) value(o *Object) ([]byte, error) {
	value := make([]byte, o.size)
	_, err := a.values.file.ReadAt(value, o.offset)
	return value, err
}

// compact frees the room of all values but those in the states, if that halves the file.
func (a *Archive) compact(states ...State) error {
	needed, size := map[*Object]bool{}, int64(0)
	for _, state := range states {
		for _, o := range state {
			if !needed[o] {
				needed[o], size = true, size+o.size
			}
		}
	}
	if a.values.size <= 2*size {
		return nil
	}
	next, err := newScratch(a.cfg.Scratch)
	if err != nil {
		return err
	}
	defer func() { a.values.close(); a.values = next }()
	for o := range needed {
		value, err := a.value(o)
		if err != nil {
			return err
		}
		o.offset = next.size
		if _, err := next.Write(value); err != nil {
			return err
		}
	}
	return nil
}

// Uninstalled reports whether o is the Secret or ConfigMap of a Helm release whose uninstall has begun. Helm marks it
// before it deletes anything, and cannot upgrade such a release.
func Uninstalled(o metav1.Object) bool {
	labels := o.GetLabels()
	marked := labels["status"] == "uninstalling" || labels["status"] == "uninstalled"
	return labels["owner"] == "helm" && marked
}

// lastTouched returns the latest time that an API server has written into the metadata.
func lastTouched(m *metav1.PartialObjectMetadata) time.Time {
	last := m.CreationTimestamp.Time
	for _, entry := range m.ManagedFields {
		if entry.Time != nil {
			last = later(last, entry.Time.Time)
		}
	}
	isDeadline := m.DeletionGracePeriodSeconds != nil && *m.DeletionGracePeriodSeconds != 0
	if m.DeletionTimestamp != nil && !isDeadline {
		last = later(last, m.DeletionTimestamp.Time)
	}
	return last
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// addKeys adds the keys among a backup's files.
func (a *Archive) addKeys(files map[string][]byte, kubernetes string) error {
	keys, err := testrestore.NewDecrypter(files, kubernetes)
	if err == nil {
		a.keys = append(a.keys, keys)
	}
	return err
}

// moreKeys adds the keys of the newest source that has not given its own yet; false: there is none. After a
// rotation, a source has values whose key is only in an older or a newer one.
func (a *Archive) moreKeys(ctx context.Context) bool {
	for _, s := range slices.Backward(a.sources) {
		if a.keyed[s.name] {
			continue
		}
		a.keyed[s.name] = true
		if c, err := s.open(ctx); err == nil {
			defer c.close()
			if keys, err := testrestore.NewDecrypter(c.files, c.manifest.Versions.Kubernetes); err == nil {
				a.keys = slices.Insert(a.keys, 0, keys)
			}
		}
		return true
	}
	return false
}

func (a *Archive) decrypt(key string, value []byte) (object []byte, err error) {
	for _, keys := range slices.Backward(a.keys) {
		if object, err = keys.Decrypt(key, value); err == nil || errors.Is(err, testrestore.ErrKMS) {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("it is %w", err)
	}
	return object, nil
}

// parseKey returns the object that a key of etcd holds; false: none.
func (a *Archive) parseKey(key string) (stored.Key, bool) {
	if rest, ours := strings.CutPrefix(key, a.keys[len(a.keys)-1].Prefix); ours {
		return stored.ParseKey(rest)
	}
	return stored.Key{}, false
}
