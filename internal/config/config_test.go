package config

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// example is the smallest valid file.
const example = `apiVersion: hactl/v1alpha1
kind: Cluster
name: prod
masters:
  - {name: m1, address: 10.245.1.11}
  - {name: m2, address: 10.245.1.12}
  - {name: m3, address: 10.245.1.13}
`

// parsed returns the Cluster of a valid file.
func parsed(t *testing.T, text string) *Cluster {
	t.Helper()
	c, err := Parse("cluster.yaml", []byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return c
}

// written returns c as write writes it, and checks that this is read back as c.
func written(t *testing.T, write func(*Cluster) ([]byte, error), c *Cluster) string {
	t.Helper()
	text := string(must.Get(write(c))(t))
	if back := parsed(t, text); !reflect.DeepEqual(back, c) {
		t.Errorf("%+v\nis read back as %+v:\n%s", c, back, text)
	}
	return text
}

// refused checks that a file is invalid, with an error that has all the words and shows no password.
func refused(t *testing.T, text string, words ...string) {
	t.Helper()
	_, err := Parse("cluster.yaml", []byte(text))
	has := func(word string) bool { return strings.Contains(err.Error(), word) }
	if err == nil || has("s3cret") || slices.ContainsFunc(words, func(word string) bool { return !has(word) }) {
		t.Errorf("%s\ngot %v, want %q", text, err, words)
	}
}

func TestTheDefaultsFileIsTheDefaults(t *testing.T) {
	got, want := parsed(t, string(DefaultsYAML())), parsed(t, example)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
	if w := got.Warnings(); len(w) > 0 {
		t.Errorf("the defaults warn: %v", w)
	}
}

// If they are uncommented, the examples in the defaults file are valid, too, except that some
// exclude each other and that the recipient's key is shortened. Together they contain every field.
func TestTheDefaultsFileNamesEveryField(t *testing.T) {
	text := strings.NewReplacer("#- ", "", "[Node, RBAC]", "[Node, RBAC, ABAC]").Replace(string(DefaultsYAML()))
	_, err := Parse("defaults.yaml", []byte(text))
	var faults []string
	for _, f := range FieldErrors(err) {
		faults = append(faults, f.Path)
	}
	slices.Sort(faults)
	if want := []string{"apiServer.authenticationFile", "apiServer.authorizationModes", "discovery", "etcd.backup.recipients[0]", "images.mirror"}; !slices.Equal(faults, want) {
		t.Fatalf("uncommented: %v; want faults in %q only", err, want)
	}
	var walk func(reflect.Type)
	walk = func(ty reflect.Type) {
		for ty.Kind() == reflect.Pointer || ty.Kind() == reflect.Slice {
			ty = ty.Elem()
		}
		if ty.Kind() != reflect.Struct {
			return
		}
		for _, f := range yamlFields(ty) {
			if !strings.Contains(text, f.key+":") {
				t.Errorf("%s.%s: field %s is not in the file", ty.Name(), f.Name, f.key)
			}
			walk(f.Type)
		}
	}
	walk(reflect.TypeFor[Cluster]())
}
