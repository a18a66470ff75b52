package generated

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/template"
	"time"

	"golang.org/x/crypto/bcrypt"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/test/must"
)

const alnum = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

// release is a chart in a cluster. Its templates have Helm's kinds of random functions, with a seed.
type release struct {
	*testing.T
	random    *rand.Rand
	now       time.Time
	passwords []string
	stored    []*unstructured.Unstructured
	report    Report
}

func newRelease(t *testing.T, seed uint64) *release {
	return &release{T: t, random: rand.New(rand.NewPCG(seed, 0)), now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
}

func (r *release) text(letters string, n int) string {
	b := make([]byte, n)
	for i := range b {
		b[i] = letters[r.random.IntN(len(letters))]
	}
	return string(b)
}

func (r *release) pair(name string) map[string]string {
	key := ed25519.NewKeyFromSeed([]byte(r.text(alnum, 32)))
	own := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{name}, NotBefore: r.now, NotAfter: r.now.AddDate(0, 0, 90)}
	cert := must.Get(x509.CreateCertificate(nil, own, own, key.Public(), key))(r.T)
	private := must.Get(x509.MarshalPKCS8PrivateKey(key))(r.T)
	block := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	return map[string]string{"Cert": block("CERTIFICATE", cert), "Key": block("PRIVATE KEY", private)}
}

func (r *release) render(chart string) []*unstructured.Unstructured {
	r.Helper()
	b64 := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	var out bytes.Buffer
	must.Do(r.T, template.Must(template.New("").Funcs(template.FuncMap{
		"alnum": func(n int) string { return r.text(alnum, n) },
		"ascii": func(n int) string { return r.text(alnum+"!\"#$%&'()*+,-./:;<=>?@[\\]^_{|}~", n) },
		"bytes": func(n int) string { return b64(r.text("\x00\xfb\xff\xef\xbe\x80"+alnum, n)) },
		"uuid": func() string {
			h := r.text("0123456789abcdef", 31)
			return h[:8] + "-" + h[8:12] + "-4" + h[12:15] + "-" + h[15:19] + "-" + h[19:]
		},
		"int": func() int { return 30000 + r.random.IntN(30000) },
		"now": func() string { r.now = r.now.Add(time.Second); return r.now.Format(time.RFC3339) },
		"unordered": func(words ...string) string {
			r.random.Shuffle(len(words), func(i, j int) { words[i], words[j] = words[j], words[i] })
			return strings.Join(words, ",")
		},
		"b64":  b64,
		"json": func(s string) (string, error) { b, err := json.Marshal(s); return string(b), err },
		"pair": r.pair,
		"bcrypt": func(s string) (string, error) {
			b, err := bcrypt.GenerateFromPassword([]byte(s), bcrypt.MinCost)
			return string(b), err
		},
	}).Parse(chart)).Execute(&out, nil))
	return must.Get(manifest.Parse("chart", out.Bytes()))(r.T)
}

func (r *release) try(chart string) (err error) {
	r.Helper()
	in := Input{Renderings: [][]*unstructured.Unstructured{r.render(chart), r.render(chart), r.render(chart)}, Previous: r.stored, Passwords: r.passwords, Now: r.now}
	if r.report, err = Keep(in); err == nil {
		r.stored = in.Renderings[0]
	}
	return err
}

// apply returns the objects as text, with the values of Secrets decoded.
func (r *release) apply(chart string) string {
	r.Helper()
	must.Do(r.T, r.try(chart))
	var text strings.Builder
	for _, o := range r.stored {
		o = o.DeepCopy()
		if data, _ := o.Object["data"].(map[string]any); o.GetKind() == "Secret" {
			for key := range data {
				plain := must.Get(base64.StdEncoding.DecodeString(data[key].(string)))(r.T)
				data[key] = string(plain)
			}
		}
		fmt.Fprintln(&text, o.Object)
	}
	return text.String()
}

func (r *release) get(object int, path ...string) string {
	r.Helper()
	value, _, _ := unstructured.NestedString(r.stored[object].Object, path...)
	if value == "" {
		r.Fatalf("no %q in %v", path, r.stored[object])
	}
	return value
}

const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\n"

// The word OLD in a chart is a value that the user changes.
const everything = `{{$pw := alnum 16}}{{$tls := pair "web"}}` + secret + `data:
  password: {{b64 $pw}}
  binary: {{bytes 24}}
stringData:
  odd: {{json (ascii 12)}}
  id: {{uuid}}
  url: postgres://app:{{$pw}}@OLD:5432/shop
  only: redis://:{{alnum 20}}@OLD/0
  two: '{"a": "{{alnum 10}}", "host": "OLD", "b": "{{alnum 12}}"}'
  signing: {{json (pair "x").Key}}
  tls.crt: {{json $tls.Cert}}
  tls.key: {{json $tls.Key}}
  config: |
    host: OLD
    token: {{json (ascii 20)}}
    first:
      key: {{bytes 32}}
    second:
      key: {{bytes 32}}
    dsn: mysql://{{$pw}}@OLD
    login: {{b64 $pw}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: migrate-{{alnum 5}}, annotations: {snippet: "proxy u:{{alnum 12}}@OLD"}}
spec:
  port: {{int}}
  args: [--host=OLD, "--token={{alnum 16}}", --key, "x{{alnum 8}}", "--url=http://u:{{alnum 14}}@OLD"]
  env: [{name: HOST, value: OLD}, {name: SALT, value: "s{{alnum 16}}"}]
  hooks: [{caBundle: {{b64 $tls.Cert}}, host: OLD}]
`

func TestOnlyWhatTheUserChangesChanges(t *testing.T) {
	seeds, _ := strconv.ParseUint(os.Getenv("HACTL_TEST_SEEDS"), 10, 64)
	for seed := range max(seeds, 6) {
		r := newRelease(t, seed)
		first := r.apply(everything)
		if again := r.apply(everything); again != first || r.report.Replaced != nil || r.report.Renewed {
			t.Fatalf("seed %d: a second run, with the report %v:\n%s\nwas:\n%s", seed, r.report, again, first)
		}
		changed := strings.ReplaceAll(everything, "OLD", "db.example.com")
		want := first
		for _, before := range []string{"@", "host: ", `"host": "`, "host=", "value:", "host:"} {
			want = strings.ReplaceAll(want, before+"OLD", before+"db.example.com")
		}
		if got := r.apply(changed); got != want || r.report.Replaced != nil || r.report.Renewed {
			t.Fatalf("seed %d: with another host, and the report %v:\n%s\nwant:\n%s", seed, r.report, got, want)
		}
	}
}

func TestValuesSurviveChangesOfTheChart(t *testing.T) {
	const pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: "
	for name, c := range map[string]struct{ before, after, old, new string }{
		"a longer password":      {secret + "stringData: {a: x{{alnum 10}}}", secret + "stringData: {a: x{{alnum 32}}}", "", ""},
		"the same within a line": {secret + "stringData: {a: 'key={{alnum 10}}'}", secret + "stringData: {a: 'key={{alnum 32}}'}", "", ""},
		"data for stringData":    {secret + "stringData: {a: x{{alnum 10}}}", secret + "data: {a: {{b64 (alnum 11)}}}", "", ""},
		"no longer in values":    {secret + "stringData: {a: mine}", secret + "stringData: {a: x{{alnum 10}}}", "", ""},
		"a variable before it":   {pod + "{env: [{name: B, value: x{{alnum 9}}}]}", pod + "{env: [{name: A}, {name: B, value: x{{alnum 9}}}]}", "env:[", "env:[map[name:A] "},
		"an argument before it":  {pod + "{args: [x{{alnum 9}}]}", pod + "{args: [--verbose1, x{{alnum 9}}]}", "args:[", "args:[--verbose1 "},
		"a line after it":        {secret + `stringData: {a: "key: {{alnum 9}}"}`, secret + `stringData: {a: "key: {{alnum 9}}\nb: c"}`, "] kind", "\nb: c] kind"},
		"an end that goes":       {secret + "stringData: {a: 'u:{{alnum 9}}@h?tls=no'}", secret + "stringData: {a: 'u:{{alnum 9}}@h'}", "?tls=no", ""},
	} {
		r := newRelease(t, 1)
		want := strings.Replace(r.apply(c.before), c.old, c.new, 1)
		if got := r.apply(c.after); got != want {
			t.Errorf("%s:\n%swant\n%s", name, got, want)
		}
	}
}

func TestTheUsersOwnPasswordWins(t *testing.T) {
	r := newRelease(t, 1)
	r.apply(secret + "stringData: {a: x{{alnum 10}}}")
	if got := r.apply(secret + "stringData: {a: mine}"); !strings.Contains(got, "a:mine") {
		t.Error(got)
	}
	hashed := func(password string) string {
		r.passwords = []string{"other", password}
		return r.apply(secret + `stringData: {a: 'admin:{{bcrypt "` + password + `"}}'}`)
	}
	if first := hashed("one"); hashed("one") != first || bcrypt.CompareHashAndPassword([]byte(bcryptHash.FindString(hashed("two"))), []byte("two")) != nil {
		t.Error("a hash must stay with its password, and change with it")
	}
}

func TestItNeitherGuessesNorKeepsQuiet(t *testing.T) {
	r := newRelease(t, 1)
	first := r.apply(secret + "stringData: {a: 'u:{{alnum 9}}@old,u:{{alnum 9}}@old'}")
	if err := r.try(secret + "stringData: {a: 'u:{{alnum 9}}@new,u:{{alnum 9}}@new'}"); err == nil || !strings.HasPrefix(err.Error(), "Secret db: data.a has a generated value") {
		t.Errorf("two candidates: %v", err)
	}
	if got := r.apply(secret + "stringData: {a: 'key={{alnum 12}}'}"); got == first || fmt.Sprint(r.report.Replaced) != "[Secret db: data.a]" {
		t.Errorf("no candidate: %s%v", got, r.report)
	}
}

func TestARenamedPasswordIsReported(t *testing.T) {
	for after, want := range map[string]string{
		secret + "stringData: {new: x{{alnum 9}}}":                                 "[Secret db: data.new]",
		strings.Replace(secret, "db", "pg", 1) + "stringData: {old: x{{alnum 9}}}": "[Secret pg: data.old]",
		secret + "stringData: {old: x{{alnum 9}}, new: x{{alnum 9}}}":              "[]",
	} {
		r := newRelease(t, 1)
		r.apply(secret + "stringData: {old: x{{alnum 9}}}")
		if r.apply(after); fmt.Sprint(r.report.Replaced) != want {
			t.Errorf("%s: %q", after, r.report.Replaced)
		}
	}
}

func TestATimeStays(t *testing.T) {
	const chart = secret + "stringData: {a: 'deployed at {{now}}'}"
	r := newRelease(t, 1)
	first := r.apply(chart)
	if r.now = r.now.Add(1000 * time.Hour); r.apply(chart) != first || r.report.Replaced != nil {
		t.Error(r.stored, r.report)
	}
}

func TestAChecksumFollowsTheSettings(t *testing.T) {
	const chart = secret + "stringData: {a: x{{alnum 10}}, level: info}\n---\napiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\n" +
		"spec: {replicas: 1, template: {metadata: {annotations: {checksum: x{{alnum 64}}}}}}"
	r := newRelease(t, 1)
	after := func(chart string) (password, checksum string) {
		r.apply(chart)
		return r.get(0, "data", "a"), r.get(1, "spec", "template", "metadata", "annotations", "checksum")
	}
	password, first := after(chart)
	if p, sum := after(strings.Replace(chart, "replicas: 1", "replicas: 2", 1)); p != password || sum != first {
		t.Error("more replicas replace the pods")
	}
	debug := strings.Replace(chart, "info", "debug", 1)
	p, second := after(debug)
	if _, third := after(debug); p != password || second == first || third != second {
		t.Error("another setting must replace the pods once, and keep the password")
	}
}

func TestCertificatesAreRenewedWithTheirKeysOnly(t *testing.T) {
	const chart = `{{$tls := pair "web"}}` + secret + "stringData: {crt: {{json $tls.Cert}}, key: {{json $tls.Key}}, signing: {{json (pair `x`).Key}}}\n" +
		"---\napiVersion: v1\nkind: Hook\nmetadata: {name: a}\ncaBundle: {{b64 $tls.Cert}}"
	for name, c := range map[string]struct {
		days    int
		chart   string
		renewed bool
	}{
		"young":          {59, chart, false},
		"old":            {61, chart, true},
		"another name":   {0, strings.Replace(chart, "web", "www", 1), true},
		"one more user":  {0, chart + "\nalso: {{b64 $tls.Cert}}", false},
		"one more of it": {0, chart + "\nalso: {{b64 (pair `b`).Cert}}", true},
	} {
		r := newRelease(t, 1)
		r.apply(chart)
		cert, key, signing := r.get(0, "data", "crt"), r.get(0, "data", "key"), r.get(0, "data", "signing")
		r.now = r.now.AddDate(0, 0, c.days)
		r.apply(c.chart)
		if now := r.get(0, "data", "crt"); (now != cert) != c.renewed || (r.get(0, "data", "key") != key) != c.renewed || r.report.Renewed != (name == "old") || (r.report.Replaced != nil) != (c.renewed && name != "old") ||
			r.get(1, "caBundle") != now || r.get(0, "data", "signing") != signing {
			t.Errorf("%s: report %v, objects %v", name, r.report, r.stored)
		}
	}
}

func TestAnyTextsAreSplitWithoutLoss(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"a", "b7", "é", "\n", " ", ":", "(", "-----BEGIN A-----\n", "-----END A-----"}
	text := func() (s string) {
		for range random.IntN(7) {
			s += pieces[random.IntN(len(pieces))]
		}
		return s
	}
	for range 1500 {
		around, other := []string{text(), text()}, text()
		renderings := []string{strings.Join(around, text()), strings.Join(around, text()), strings.Join(around, text())}
		lines := compare(renderings)
		if join(lines) != renderings[0] {
			t.Fatalf("%q became %q", renderings, join(lines))
		}
		gone := recall(lines, other)
		for _, l := range lines {
			for i := range l.parts {
				l.candidates(i, gone, other)
			}
		}
	}
}

func TestAChangeOfAnUnorderedListArrives(t *testing.T) {
	const admins = `{{unordered "ada" "bob" "cyd" "dan" "eve" "leaver"}}`
	r := newRelease(t, 1)
	chart := secret + "stringData: {password: '{{alnum 12}}', admins: '" + admins + "'}\ntext: " + admins + "\nlist: [" + admins + "]"
	if first := r.apply(chart); r.apply(chart) != first {
		t.Error("the order alone is a change")
	}
	got := r.apply(strings.ReplaceAll(chart, "leaver", "joiner"))
	if strings.Contains(got, "leaver") || fmt.Sprint(r.report.Kept) != "[Secret db: data.password]" {
		t.Errorf("%s%+v", got, r.report)
	}
}

func TestObjectsInAnyOrderKeepTheirValues(t *testing.T) {
	const named, generated = "{apiVersion: v1, kind: Secret, metadata: {name: %[1]s}, stringData: {who: %[1]s, word: '{{alnum 12}}'}}",
		"{apiVersion: v1, kind: ConfigMap, metadata: {name: '%[1]s-{{alnum 8}}'}, data: {who: %[1]s}}"
	r := newRelease(t, 1)
	shuffled := func() (all []*unstructured.Unstructured) {
		for _, name := range []string{"ada", "bob", "cyd", "dan"} {
			all = slices.Concat(all, r.render(fmt.Sprintf(named, name)), r.render(fmt.Sprintf(generated, name)))
		}
		r.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		return all
	}
	var first []string
	for range 5 {
		in := Input{Renderings: [][]*unstructured.Unstructured{shuffled(), shuffled(), shuffled()}, Previous: r.stored}
		must.Get(Keep(in))(t)
		var texts []string
		for _, o := range in.Renderings[0] {
			texts = append(texts, fmt.Sprint(o.Object))
		}
		if slices.Sort(texts); first == nil {
			first = texts
		}
		if r.stored = in.Renderings[0]; !slices.Equal(texts, first) {
			t.Fatalf("%q\nhave become\n%q", first, texts)
		}
	}
}
