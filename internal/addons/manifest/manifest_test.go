package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	kyaml "k8s.io/apimachinery/pkg/util/yaml"

	"github.com/hactl/hactl/test/must"
)

// configMap has four lines.
func configMap(name string) string {
	return "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: " + name + "\n"
}

func configMapJSON(name string) string {
	return `{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "` + name + `"}}`
}

func read(text string) (*Set, error) { return Read([]string{"-"}, strings.NewReader(text)) }

// summary is "name@line" for each object.
func summary(s *Set) string {
	var all []string
	for _, o := range s.Objects {
		all = append(all, fmt.Sprintf("%s@%d", o.GetName(), o.Line))
	}
	return strings.Join(all, " ")
}

func utf16(text string) string {
	encoded, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	return encoded
}

var accepted = []struct{ name, text, want, warning string }{
	{"documents", "# x\n---\n" + configMap("a") + "--- # y\n\n---\nnull\n---\n" + configMap("b") + "...\n", "a@3 b@12", ""},
	{"CRLF and BOM", "\ufeff" + strings.ReplaceAll("---\n"+configMap("a")+"---\n"+configMap("b"), "\n", "\r\n"), "a@2 b@7", ""},
	{"UTF-16", utf16(configMap("a") + "---\n" + configMap("b")), "a@1 b@6", ""},
	{"Helm's lines for an OCI chart", "Pulled: registry.example.org/shop:1.2.3\r\nDigest: sha256:0a\r\n---\n" + configMap("a"), "a@4", ""},
	{"JSON values", "\n" + configMapJSON("a") + "\n\n" + configMapJSON("b") + configMapJSON("c"), "a@2 b@4 c@4", ""},
	{"JSON documents", configMapJSON("a") + "\n---\n" + configMap("b"), "a@1 b@3", ""},
	{"JSON that is no YAML", `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a"},"data":{"x":"\ud83d\ude00"}}`, "a@1", ""},
	{"flow style", "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}", "a@1", ""},
	{"List", "---\napiVersion: v1\nkind: List\nitems:\n- " + configMapJSON("a") + "\n- kind: List\n  items: [" + configMapJSON("b") + "]\n", "a@5 b@7", ""},
	{"List in JSON with tabs", "{\n\t\"kind\": \"List\",\n\t\"items\": [\n\t\t" + configMapJSON("a") + "\n\t]\n}", "a@4", ""},
	{"typed list", "apiVersion: v1\nkind: ConfigMapList\nitems:\n- metadata: {name: a}\n", "a@4", ""},
	{"empty list", "apiVersion: v1\nkind: List\nitems:\n---\n" + configMap("a"), "a@5", ""},
	{"no list", "apiVersion: x.io/v1\nkind: AllowList\nmetadata: {name: a}\n", "a@1", ""},
	{"exact repetition", configMap("a") + "---\n" + configMapJSON("a"), "a@1", ""},
	{"same name elsewhere", configMap("a") + "---\n" + configMap("a") + "  namespace: other\n", "a@1 a@6", ""},
	{"YAML 1.1", configMap("a") + "x: {a: yes, b: off, mode: 0644, big: 9007199254740993, f: 1.0, t: 2026-01-02, 1: ~, e: 1e3}\n", "a@1", ""},
	{"merge keys", configMap("a") + "  labels: &l {a: b, c: d}\ndata:\n  <<: *l\n  a: z\n", "a@1", ""},
	{"repeated key", configMap("a") + "data:\n  x: a\n  x: b\n", "a@1", `:7: "x" is already set in line 6`},
	{"test hook", configMap("a") + "---\n" + configMap("b") + "  annotations:\n    helm.sh/hook: test\n", "a@1", ":11: ConfigMap b: is left out"},
	{"delete hook", configMap("a") + "---\n" + configMap("b") + "  annotations: {helm.sh/hook: pre-delete}\n", "a@1", "is left out"},
	{"install hook", configMap("a") + "  annotations: {helm.sh/hook: 'pre-delete,pre-install'}\n", "a@1", "is applied like any other"},
}

func TestAccepted(t *testing.T) {
	for _, tc := range accepted {
		t.Run(tc.name, func(t *testing.T) {
			set := must.Get(read(tc.text))(t)
			if got := summary(set); got != tc.want {
				t.Errorf("got %s, want %s", got, tc.want)
			}
			if got := Faults(set.Warnings).Error(); !strings.Contains(got, tc.warning) || (got == "") != (tc.warning == "") {
				t.Errorf("warnings %q, want %q", got, tc.warning)
			}
			agreesWithKubectl(t, tc.text, set)
		})
	}
}

// agreesWithKubectl holds each object against the one of its name that kubectl's decoder finds, outside of lists.
func agreesWithKubectl(t *testing.T, text string, set *Set) {
	t.Helper()
	dec := kyaml.NewYAMLOrJSONDecoder(strings.NewReader(text), 4096)
	theirs := map[string][]any{}
	for {
		var u unstructured.Unstructured
		if dec.Decode(&u) != nil {
			break
		}
		if u.Object != nil {
			name := Object{Unstructured: &u}.String()
			delete(u.Object, "metadata") // which is tidied
			theirs[name] = append(theirs[name], u.Object)
		}
	}
	for _, o := range set.Objects {
		ours := o.DeepCopy().Object
		delete(ours, "metadata")
		if same := theirs[o.String()]; len(same) == 1 && !reflect.DeepEqual(ours, same[0]) {
			t.Errorf("%q is\n%#v\nbut to kubectl\n%#v", text, ours, same[0])
		}
	}
}

func bomb() string {
	text := configMap("a") + "a0: &a0 lol\n"
	for i := 1; i <= 80; i++ {
		text += fmt.Sprintf("a%d: &a%d [*a%d, *a%[3]d]\n", i, i, i-1)
	}
	return text
}

var refused = []struct{ name, text, want string }{
	{"nothing", "# Source: chart/templates/a.yaml\n---\n", ": has no objects"},
	{"all faults", "kind: X\n---\n" + configMap("a") + " b: [\n---\n- 1\n",
		":1: apiVersion is missing|:1: metadata.name is missing|:7: invalid YAML: did not find expected key|:9: is not a Kubernetes object"},
	{"values.yaml", "replicas: 1\n", ":1: is not a Kubernetes object"},
	{"tab", configMap("a") + "\n\tnamespace: b\n", ":6: a tab"},
	{"open quote", configMap("a") + "x: \"a\ny: b\nz: c\n", ":5: invalid YAML"},
	{"no colon", configMap("a") + "data\nz: c\n", ":5: invalid YAML"},
	{"colon in a value", configMap("a") + "data:\n  a: b: c\n", ":6: invalid YAML: mapping values"},
	{"unknown anchor", configMap("a") + "x: *y\n", ":5: invalid YAML: unknown anchor"},
	{"no-break spaces", configMap("a") + "data:\n\u00a0\u00a0a: b\n", ":6: no-break spaces"},
	{"Latin-1", configMap("a") + "# caf\xe9\n", ":5: is not UTF-8"},
	{"template as a value", configMap("{{ .Release.Name }}"), ":4: a template"},
	{"template as a line", configMap("a") + "  labels:\n    {{- include \"x\" . }}\n", ":6: a template"},
	{"template as the first line", "{{- if .Values.a }}\n" + configMap("a"), ":1: a template"},
	{"Markdown", "```yaml\n" + configMap("a") + "```\n", ":1: a Markdown fence"},
	{"comment in JSON", "// x\n{\n\"a\": 1\n}", ":1: neither YAML nor JSON"},
	{"no-break space after a colon", "apiVersion:\u00a0v1\nkind: X\n", ":1: no-break spaces"},
	{"misspelt List", "apiVersion: v1\nkind: list\nitems: []\n", ":2: kind of a list"},
	{"no separator", configMap("a") + configMap("b"), `:5: "apiVersion" is already set in line 1`},
	{"only an end marker", configMap("a") + "...\n" + configMap("b"), ":6: invalid YAML: text after the end"},
	{"carriage returns", strings.ReplaceAll("# x\n"+configMap("a")+"---\n"+configMap("b"), "\n", "\r"), ":1: invalid YAML: documents must"},
	{"text after a separator", "--- " + configMapJSON("a"), ":1: only a comment"},
	{"JSON", configMapJSON("a") + "\n\n{\n\"a\": 1\n\"b\": 2}", ":5: invalid JSON"},
	{"JSON cut short", "{\n\"a\": 1,\n", ":2: invalid JSON"},
	{"number as a name", configMap("1"), ":4: metadata.name must be a string"},
	{"slash in a name", configMap("../a"), ":4: metadata.name may not contain '/'"},
	{"boolean as a namespace", configMap("a") + "  namespace: no\n", ":5: metadata.namespace must be a string"},
	{"number as a label", configMap("a") + "  labels:\n    a.b/c: 1.0\n", ":6: ConfigMap a: metadata.labels[a.b/c] must be a string"},
	{"generateName", "apiVersion: v1\nkind: Pod\nmetadata:\n  generateName: a-\n", ":4: metadata.generateName cannot be applied"},
	{"apiVersion", "kind: X\napiVersion: a/b/c\nmetadata: {name: a}\n", ":2: apiVersion must be"},
	{"item", "kind: List\nitems:\n- " + configMapJSON("a") + "\n- kind: Pod\n  apiVersion: v1\n", ":4: metadata.name is missing"},
	{"duplicate", configMap("a") + "---\n" + configMap("a") + "data: {}\n", ":6: ConfigMap a: is defined differently at standard input:1"},
	{"alias bomb", bomb() + "---\nnever: [read", ":1: aliases expand"},
	{"anchor in itself", "a: &a [*a]\n", ":1: aliases expand"},
}

func wantFaults(t *testing.T, err error, want ...string) {
	t.Helper()
	faults, _ := errors.AsType[Faults](err)
	if len(faults) != len(want) {
		t.Fatalf("got %v, want %q", err, want)
	}
	for i, f := range faults {
		if !strings.Contains(f.String(), want[i]) {
			t.Errorf("got %q, want %q", f, want[i])
		}
	}
}

func TestRefused(t *testing.T) {
	for _, tc := range refused {
		t.Run(tc.name, func(t *testing.T) {
			_, err := read(tc.text)
			wantFaults(t, err, strings.Split(tc.want, "|")...)
		})
	}
}

// endless never ends: a limit must stop its reader.
type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

func TestLimits(t *testing.T) {
	_, err := Read([]string{"-", "never read"}, endless{})
	wantFaults(t, err, "more than 16 MiB")

	var many strings.Builder
	for i := range MaxObjects {
		many.WriteString(configMapJSON(fmt.Sprint("a", i)) + "\n")
	}
	if set, err := read(many.String()); err != nil || len(set.Objects) != MaxObjects {
		t.Fatal(err)
	}
	_, err = read(many.String() + configMapJSON("b") + configMapJSON("c"))
	wantFaults(t, err, ":1001: more than 1000 objects")

	_, err = read(configMap("a") + "data: {a: " + strings.Repeat("x", MaxObjectBytes) + "}")
	wantFaults(t, err, ":1: ConfigMap a: is 1536 KiB")

	// Few nodes, so that the YAML library's own guard does not see it.
	_, err = read(configMap("a") + "a: &a " + strings.Repeat("x", 1<<17) + "\nb: [" + strings.Repeat("*a,", 200) + "]")
	wantFaults(t, err, "aliases expand")

	_, err = read(strings.Repeat("x\n---\n", 10*maxFaults))
	if want := fmt.Sprintf("\nand %d more", maxFaults-shownFaults); !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want it to end with %q", err, want)
	}
}

func TestDirectories(t *testing.T) {
	t.Chdir(t.TempDir())
	for path, text := range map[string]string{
		"app/b.yml": configMap("b"), "app/a/z.json": configMapJSON("a"), "app/c.YAML": configMap("c"), "app/empty.yaml": "",
		"app/README.md": "x", "app/b.yml~": "x", "app/.git/x.yaml": "x", "app/._b.yml": "\x00",
		"other/d.yaml": configMap("d"), "plain.txt": configMap("e"), "empty/README.md": "x",
		"chart/Chart.yaml": "name: x", "overlay/kustomization.yaml": "", "overlay/patch.yaml": configMap("f"),
	} {
		os.MkdirAll(filepath.Dir(path), 0o755)
		os.WriteFile(path, []byte(text), 0o644)
	}
	os.Symlink("../other", "app/link")
	os.Symlink("..", "app/a/loop")
	set, err := Read([]string{"plain.txt", "app", "other"}, nil)
	must.Do(t, err)
	if got, want := summary(set), "e@1 a@1 b@1 c@1 d@1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	os.Symlink("gone", "other/dangling")
	_, err = Read([]string{"empty", "missing", "chart", "overlay", "other", "https://example.invalid/a.yaml", "plain.txt"}, nil)
	wantFaults(t, err, "empty: has no objects", "missing: no such file", "helm template", "kubectl kustomize overlay > rendered.yaml", "other/dangling: no such", "URLs")
}

func TestExportedObjectsLoseTheirIdentity(t *testing.T) {
	objects := must.Get(Parse("x", []byte(configMap("a")+"  uid: u\n  resourceVersion: '7'\n  managedFields: [{}]\n  labels: {a: null}\n")))(t)
	if got, want := fmt.Sprint(objects[0].Object["metadata"]), "map[labels:map[a:] name:a]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFaultFindsTheField(t *testing.T) {
	set, err := read("---\n" + configMap("a") + `spec:
  containers:
  - name: one
  - name: two
    ports:
    - port: 80
    - port: 81
      bad: x
data:
  a: x
  a.b: y
`)
	must.Do(t, err)
	for path, want := range map[string]int{
		"": 2, "nothing": 2, "spec": 6, "spec.containers[1].image": 9, "spec.containers[7]": 7, "data[a.b]": 16, ".data.a.b": 16, "data.a": 15,
		`.spec.containers[name="two"].ports[port=81,protocol="TCP"].bad`: 13,
	} {
		if got := set.Objects[0].Fault(path, "").Line; got != want {
			t.Errorf("%s: line %d, want %d", path, got, want)
		}
	}
}

// holds is true of any input: it is refused with lines that exist, or means what it means to kubectl.
func holds(t *testing.T, text []byte) {
	set, err := Read([]string{"-"}, bytes.NewReader(text))
	if err == nil {
		agreesWithKubectl(t, string(text), set)
		return
	}
	faults, _ := errors.AsType[Faults](err)
	if len(faults) == 0 {
		t.Fatalf("%q: %v has no faults", text, err)
	}
	for _, f := range faults {
		if f.Line < 0 || f.Line > 1+len(text) || f.Message == "" {
			t.Errorf("%q: %+v", text, f)
		}
	}
}

func seeds() (all []string) {
	for _, tc := range accepted {
		all = append(all, tc.text)
	}
	for _, tc := range refused {
		all = append(all, tc.text)
	}
	return all
}

func TestMutatedInput(t *testing.T) {
	random, texts := rand.New(rand.NewPCG(1, 2)), seeds()
	for range 3000 {
		text, other := texts[random.IntN(len(texts))], texts[random.IntN(len(texts))]
		at, from := random.IntN(len(text)), random.IntN(len(other))
		holds(t, []byte(text[:at]+other[from:min(len(other), from+random.IntN(12))]+text[min(len(text), at+random.IntN(4)):]))
	}
}

func FuzzRead(f *testing.F) {
	for _, text := range seeds() {
		f.Add([]byte(text))
	}
	f.Fuzz(holds)
}
