package manifest

import (
	"fmt"
	"reflect"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// The limits of one Read or Parse. Reading stops at the first that is exceeded.
const (
	MaxBytes       = 16 << 20 // of all text together, also with its aliases expanded
	MaxObjects     = 1000
	MaxObjectBytes = 1536 << 10 // of one object as JSON: etcd's default limit for a request

	maxEntries = 20000 // files and directories that are looked at
	maxFaults  = 1000
)

// An Object is a Kubernetes object and the place where it was written.
type Object struct {
	*unstructured.Unstructured
	File string
	Line int

	doc  document
	node *yaml.Node // may be nil
}

// String names the object, as in "Deployment shop/web".
func (o Object) String() string {
	if ns := o.GetNamespace(); ns != "" {
		return o.GetKind() + " " + ns + "/" + o.GetName()
	}
	return o.GetKind() + " " + o.GetName()
}

// Fault returns a fault at the line of a field, or of its nearest parent that was written. The path is in one of
// the API server's notations: spec.ports[0].port, data[key] or .spec.containers[name="web"].image.
func (o Object) Fault(path, message string) Fault {
	return Fault{File: o.File, Line: o.doc.lineOf(o.node, path), Message: o.String() + ": " + message}
}

// A Set is what was read.
type Set struct {
	Objects  []Object // in the order of the input
	Warnings []Fault
	Sources  []Source // those with objects, in the order of the input
}

// A Source is a file or stream that was read.
type Source struct {
	Name string
	Text []byte
}

// Unstructured returns the objects without their places.
func (s *Set) Unstructured() []*unstructured.Unstructured {
	all := make([]*unstructured.Unstructured, len(s.Objects))
	for i, o := range s.Objects {
		all[i] = o.Unstructured
	}
	return all
}

// Dedupe drops exact repetitions of an object, as Maven's plugins write them both in a List and in a file each, and
// returns a fault for each repetition that differs. Read has done so; call it again after changing namespaces.
func (s *Set) Dedupe() Faults {
	type id struct{ group, kind, namespace, name string }
	var faults Faults
	seen := map[id]Object{}
	kept := s.Objects[:0]
	for _, o := range s.Objects {
		key := id{o.GroupVersionKind().Group, o.GetKind(), o.GetNamespace(), o.GetName()}
		first, repeated := seen[key]
		switch {
		case !repeated:
			seen[key] = o
			kept = append(kept, o)
		case !reflect.DeepEqual(first.Object, o.Object):
			faults = append(faults, o.Fault("", "is defined differently at "+place(first.File, first.Line)))
		}
	}
	s.Objects = kept
	return faults
}

// Parse returns the objects of one text, which faults call name. A text without objects is no error. The error is
// of the type Faults.
func Parse(name string, text []byte) ([]*unstructured.Unstructured, error) {
	var r reader
	r.text(name, text)
	set, err := r.result()
	if err != nil {
		return nil, err
	}
	return set.Unstructured(), nil
}

// ParseAll is Read for texts that are at hand. They must have an object between them.
func ParseAll(sources []Source) (*Set, error) {
	var r reader
	for _, s := range sources {
		if !r.stopped {
			r.text(s.Name, s.Text)
		}
	}
	if len(sources) > 0 && len(r.set.Objects)+len(r.faults) == 0 {
		r.fault(sources[0].Name, 0, "has no objects")
	}
	return r.result()
}

// reader collects the objects and faults of several texts under one set of limits.
type reader struct {
	set      Set
	faults   Faults
	bytes    int // read
	expanded int // the same with aliases expanded
	entries  int
	visited  map[string]bool // directories, by their real paths
	stopped  bool            // a limit was exceeded
}

func (r *reader) fault(file string, line int, format string, args ...any) {
	r.faults = append(r.faults, Fault{file, line, fmt.Sprintf(format, args...)})
	r.stopped = r.stopped || len(r.faults) >= maxFaults
}

func (r *reader) stop(file string, line int, format string, args ...any) {
	r.fault(file, line, format, args...)
	r.stopped = true
}

func (r *reader) warn(f Fault) {
	if len(r.set.Warnings) < maxFaults {
		r.set.Warnings = append(r.set.Warnings, f)
	}
}

func (r *reader) result() (*Set, error) {
	if faults := append(r.faults, r.set.Dedupe()...); len(faults) > 0 {
		return nil, faults
	}
	return &r.set, nil
}
