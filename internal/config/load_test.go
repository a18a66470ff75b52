package config

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// install writes a cluster file and its drop-ins below a root.
func install(t *testing.T, file string, dropIns map[string]string) layout.Layout {
	t.Helper()
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, os.MkdirAll(l.ConfigDropIns(), 0o755))
	put := func(path, text string) {
		must.Do(t, os.WriteFile(path, []byte(text), 0o644))
	}
	if file != "" {
		put(l.ConfigFile(), file)
	}
	for name, text := range dropIns {
		put(filepath.Join(l.ConfigDropIns(), name), text)
	}
	return l
}

func TestDropInsMerge(t *testing.T) {
	l := install(t, example+`
apiServer:
  port: 7444
  extraArgs: {v: 2, profiling: true, audit-log-maxage: 30}
  oidc: {issuerURL: https://a.example.com, clientID: kubernetes}
etcd: {heartbeat: 50ms, backup: {keep: 7, to: ["dir:///a", "dir:///b"]}}
`, map[string]string{
		"10-first.yaml":  "etcd: {heartbeat: 70ms, backup: {to: [\"s3://bucket\"]}}\n",
		"20-second.yaml": "apiServer: {port: ~, extraArgs: {v: 4, profiling: ~, x: \"\"}, oidc: {groupsClaim: groups}}\netcd: {heartbeat: 80ms}\n",
		"30-empty.yaml":  "# nothing\n",
		"40-null.yaml":   "---\n",
		"notes.txt":      "not: [yaml",
	})
	c := must.Get(Load(l))(t)
	if c.Etcd.Heartbeat != 80*time.Millisecond || c.Etcd.Election != time.Second || c.Etcd.Backup.Keep != 7 {
		t.Errorf("a mapping does not merge: %+v", c.Etcd)
	}
	if !reflect.DeepEqual(c.Etcd.Backup.To, []string{"s3://bucket"}) {
		t.Errorf("a list does not replace: %v", c.Etcd.Backup.To)
	}
	if c.APIServer.Port != 6444 {
		t.Errorf("null does not mean the default: %d", c.APIServer.Port)
	}
	if want := map[string]string{"v": "4", "x": "", "audit-log-maxage": "30"}; !reflect.DeepEqual(c.APIServer.ExtraArgs, want) {
		t.Errorf("extraArgs %v, want %v", c.APIServer.ExtraArgs, want)
	}
	if o := c.APIServer.OIDC; o.IssuerURL != "https://a.example.com" || o.GroupsClaim != "groups" || o.UsernameClaim != "sub" || o.UsernamePrefix != "oidc:" {
		t.Errorf("oidc %+v", o)
	}
}

func TestDefaultsOfListElements(t *testing.T) {
	c := parsed(t, example+"singletons: [{name: kube-scheduler}, {name: x, command: [/x], ttl: 5s}]\n")
	if c.Singletons[0].TTL != 3*time.Second || c.Singletons[1].TTL != 5*time.Second {
		t.Errorf("%+v", c.Singletons)
	}
}

// Two calls of Load share no data.
func TestDefaultsAreNotShared(t *testing.T) {
	a, b := Default(), Default()
	a.Singletons[0].Name, a.APIServer.AuthorizationModes[0], a.Etcd.Backup.To[0] = "x", "y", "z"
	if !reflect.DeepEqual(b, Default()) {
		t.Error("changing one Default changed another")
	}
}

func TestErrorsContainFileAndLine(t *testing.T) {
	l := install(t, example+"etcd:\n  hartbeat: 1s\n  election: 60s\n", map[string]string{
		"a.yaml": "\n\nloadBalancer:\n  check:\n    rise: 0\n",
		"b.yaml": "frontDoor: {port: x}\nmasters:\n- name: m1\n  address: 10.0.0.1\n- name: M2\n",
	})
	_, err := Load(l)
	base := l.ConfigFile()
	drop := func(n string) string { return filepath.Join(l.ConfigDropIns(), n) }
	want := []string{
		base + ":9: etcd.hartbeat: unknown field; did you mean heartbeat?",
		drop("b.yaml") + `:1: frontDoor.port: "x": must be a whole number, not a text`,
		drop("b.yaml") + `:5: masters[1].name: "M2": must be a DNS label`,
		drop("b.yaml") + `:5: masters[1].address: missing`,
		base + `:10: etcd.election: "1m": etcd takes at most 50s`,
		drop("a.yaml") + `:5: loadBalancer.check.rise: "0": must be from 1`,
	}
	got := strings.Split(err.Error(), "\n")
	for i, w := range want {
		if i >= len(got) || !strings.HasPrefix(got[i], w) {
			t.Errorf("line %d of\n%s\nwant %s", i, err, w)
		}
	}
	if n := len(FieldErrors(err)); n != len(got) || n < len(want) {
		t.Errorf("%d faults listed, %d lines", n, len(got))
	}
	if exitcode.Of(err) != exitcode.Usage {
		t.Errorf("exit code %d", exitcode.Of(err))
	}
}

func TestMissingAndUnreadableFiles(t *testing.T) {
	l := install(t, "", nil)
	_, err := Load(l)
	var coded *exitcode.Error
	if !errors.Is(err, fs.ErrNotExist) || !errors.As(err, &coded) || coded.Code != exitcode.Usage || !strings.Contains(coded.Hint, "print-defaults > "+l.ConfigFile()) {
		t.Errorf("%v, %+v", err, coded)
	}
	above := layout.Layout{Root: filepath.Dir(install(t, "kind: Cluster\n", nil).Root)}
	if _, err := Load(above); !errors.As(err, &coded) || !strings.Contains(coded.Hint, "--root "+above.Root+"/") {
		t.Errorf("the folder above a master's: %v, %+v", err, coded)
	}
	must.Do(t, os.MkdirAll(l.ConfigFile(), 0o755))
	if _, err := Load(l); err == nil || !strings.Contains(err.Error(), "is a directory") {
		t.Errorf("a folder: %v", err)
	}
}

// Invalid files, with the expected error. Each text is appended to the example, unless it begins
// with "!".
func TestStrictness(t *testing.T) {
	cases := []struct{ name, text, want string }{
		{"unknown field", "etcdd: {}\n", "f:8: etcdd: unknown field; did you mean etcd?"},
		{"unknown far field", "zzz: 1\n", "f:8: zzz: unknown field; known here: apiVersion, kind, name"},
		{"unknown in an element", "singletons: [{name: kube-scheduler, tll: 3s}]\n", "singletons[0].tll: unknown field; did you mean ttl?"},
		{"without its section", "storage: {enabled: true}\n", "storage: unknown field; did you mean addons.storage"},
		{"in a section of the same name", "loadBalancer: {addresses: [10.0.0.50]}\n", "did you mean addons.loadBalancer.addresses?"},
		{"a level too high", "etcd: {continuous: true}\n", "did you mean etcd.backup.continuous?"},
		{"plural", "singleton: []\n", "did you mean singletons?"},
		{"case", "apiserver: {}\n", "did you mean apiServer?"},
		{"dashes", "load-balancer: {}\n", "did you mean loadBalancer?"},
		{"swapped letters", "wathcdog: {}\n", "did you mean watchdog?"},
		{"given twice", "name: other\n", "f:8: name: given twice; the first is in line 3"},
		{"given twice inside", "agent: {port: 1, port: 2}\n", "agent.port: given twice"},
		{"given twice in a map", "apiServer: {extraArgs: {v: 1, v: 2}}\n", "apiServer.extraArgs.v: given twice"},
		{"second document", "---\nname: x\n", "f:8: a second document begins here"},
		{"second empty document", "---\n", "a second document begins here"},
		{"second broken document", "---\n[", "not YAML"},
		{"not YAML", "a: [\n", "not YAML"},
		{"tabs", "etcd:\n\theartbeat: 1s\n", "f:9: a tab in the indentation; YAML wants spaces"},
		{"list at the top", "!- a\n", "must be a mapping of fields, not a list"},
		{"text at the top", "!hello\n", "must be a mapping of fields, not a text"},
		{"empty", "!", "f: apiVersion: missing; write apiVersion: hactl/v1"},
		{"only a comment", "!# x\n", "kind: missing; write kind: Cluster"},
		{"no header", "!name: prod\n", "f: apiVersion: missing"},
		{"list for mapping", "etcd: []\n", "etcd: must be a mapping of fields, not a list"},
		{"mapping for list", "singletons: {}\n", "singletons: must be a list, not a mapping"},
		{"text for list", "singletons: kube-scheduler\n", `singletons: "kube-scheduler": must be a list, not a text`},
		{"two items in a text", "etcd: {backup: {to: 'dir:///a,dir:///b'}}\n", "must be a list, not a text"},
		{"empty text for list", "etcd: {backup: {to: ''}}\n", "must be a list, not a text"},
		{"text for fenceHook", "fenceHook: /bin/off\n", "must be a list, not a text"},
		{"text for a VIP's hook", "frontDoor: {vipHooks: {take: /bin/take}}\n", "must be a list, not a text"},
		{"text for a command", "singletons: [{name: a, command: /bin/a}]\n", "must be a list, not a text"},
		{"mapping for text", "token: {file: {}}\n", "token.file: must be a text, not a mapping"},
		{"list for number", "agent: {port: [1]}\n", "agent.port: must be a whole number, not a list"},
		{"text for number", "agent: {port: \"94x\"}\n", `agent.port: "94x": must be a whole number, not a text`},
		{"fraction for number", "agent: {port: 1.5}\n", `agent.port: "1.5": must be a whole number`},
		{"huge number", "agent: {port: 99999999999999999999}\n", "agent.port"},
		{"duration without unit", "etcd: {heartbeat: 100}\n", `etcd.heartbeat: "100": not a duration: write a number with its unit`},
		{"duration with a wrong unit", "etcd: {heartbeat: 1y}\n", `"1y": not a duration`},
		{"duration as mapping", "etcd: {heartbeat: {}}\n", "etcd.heartbeat: must be a duration, as in 3s, not a mapping"},
		{"size with a wrong unit", "etcd: {quota: 8GB}\n", `etcd.quota: "8GB" is not a size`},
		{"negative size", "etcd: {quota: -1}\n", `etcd.quota: "-1" is not a size`},
		{"size as list", "etcd: {quota: []}\n", "etcd.quota: must be a size, as in 8Gi, not a list"},
		{"alias", "frontDoor: {host: &a x.example.com, sans: [*a]}\n", `frontDoor.sans[0]: "*a": aliases are not supported`},
		{"merge key", "agent: {<<: {port: 1}}\n", `agent: "<<": merge keys are not supported`},
		{"tag", "frontDoor: {host: !!binary aGk=}\n", "YAML tags are not supported"},
		{"key that is no word", "? [a]\n: 1\n", "a field's name must be a word"},
		{"nothing in a map", "apiServer: {extraArgs: []}\n", "apiServer.extraArgs: must be a mapping of names to values"},
		{"list in a map", "apiServer: {extraArgs: {v: [1]}}\n", "apiServer.extraArgs.v: must be a text, not a list"},
		{"too large", "#" + strings.Repeat("x", maxFile), "at most 1048576 are read"},
		{"not UTF-8", "x: \"\xff\"\n", "f:8: not UTF-8"},
		{"Windows-1252", "# fa\xe7ade\n", "f:8: not UTF-8"},
		{"no-break spaces", "etcd:\n\u00a0 heartbeat: 1s\n\u00a0 election: 5s\n", "f:9: no-break spaces in 2 lines from here to line 10"},
		{"brackets", "frontDoor:\n  host: [2001:db8::19]\n", `f:9: frontDoor.host: "[2001:db8::19]": leave the brackets out`},
		{"quoted brackets", "frontDoor: {host: \"[2001:db8::19]\"}\n", "leave the brackets out: 2001:db8::19"},
		{"brackets and port", "frontDoor:\n  host: [2001:db8::19]:6443\n  port: 6443\n", "f:9: an address with a port, [2001:db8::19]:6443: write the address alone, without brackets: 2001:db8::19"},
		{"kubeadm's", "!apiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\n---\nkind: x\n", "f:1: this is kubeadm's configuration; hactl config import kubeadm f prints"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			text, alone := strings.CutPrefix(c.text, "!")
			if !alone {
				text = example + text
			}
			got, err := Parse("f", []byte(text))
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("%v (%+v), want %q", err, got, c.want)
			}
			if len(FieldErrors(err)) != strings.Count(err.Error(), "\n")+1 {
				t.Errorf("not every line is a FieldError: %v", err)
			}
		})
	}
}

// Unusual but harmless syntax is accepted.
func TestLeniency(t *testing.T) {
	for name, text := range map[string]string{
		"a port in quotes":            strings.Replace(example, "name: prod", "name: prod\nfrontDoor: {port: \"7443\"}", 1),
		"a mark at the beginning":     "\ufeff" + example + "frontDoor: {port: 7443}\n",
		"Windows' line ends":          strings.ReplaceAll(example+"frontDoor: {port: 7443}\n", "\n", "\r\n"),
		"a no-break space in a word":  example + "frontDoor: {port: 7443}\napiServer: {extraArgs: {oidc-groups-prefix: \"a\u00a0b\"}} # \u00a0\n",
		"UTF-16, as Notepad saves it": "\xff\xfe" + utf16le(example+"frontDoor: {port: 7443}\n"),
	} {
		if c, err := Parse("f", []byte(text)); err != nil || c.FrontDoor.Port != 7443 {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOneTextIsAListOfOne(t *testing.T) {
	const text = newFormat + `etcd: {backup: {to: <s3://bkt/p>}, disable: <detour>}
frontDoor: {sans: <api.test>}
images: {mirrors: {docker.io: <mirror.test>}}
addons: {shop: {files: <a.yaml>}, loadBalancer: {enabled: true, addresses: <10.0.0.200-10.0.0.210>}}
`
	short, errShort := merged(t, strings.NewReplacer("<", "'", ">", "'").Replace(text))
	long, errLong := merged(t, strings.NewReplacer("<", "['", ">", "']").Replace(text))
	if err := errors.Join(errShort, errLong); err != nil || !reflect.DeepEqual(short, long) {
		t.Errorf("%v\n%+v\n%+v", err, short, long)
	}
}

func utf16le(ascii string) string {
	var b strings.Builder
	for _, c := range []byte(ascii) {
		b.WriteByte(c)
		b.WriteByte(0)
	}
	return b.String()
}

// A drop-in that is ignored because of its name is reported.
func TestMisnamedDropIns(t *testing.T) {
	l := install(t, example, map[string]string{"10-port.yml": "frontDoor: {port: 7443}\n", "20.yaml": "", "notes.txt": ""})
	got := Misnamed(l.ConfigDropIns(), t.TempDir())
	if len(got) != 1 || got[0].At != filepath.Join(l.ConfigDropIns(), "10-port.yml") || !strings.Contains(got[0].Error(), ".yaml") {
		t.Errorf("%v", got)
	}
}

// A value that could not be read is reported once, not again as invalid.
func TestOneFaultForOneField(t *testing.T) {
	for _, text := range []string{
		example + "kubernetes: {version: [1]}\n",
		strings.Replace(example, "name: m2", "name: [m2]", 1),
		strings.Replace(example, "address: 10.245.1.12", "address: {ip: 10.245.1.12}", 1),
	} {
		_, err := Parse("f", []byte(text))
		if n := len(FieldErrors(err)); n != 1 {
			t.Errorf("%d faults: %v", n, err)
		}
	}
}

// Existing files must always remain valid: all examples, and those for every released format.
func TestExamplesLoad(t *testing.T) {
	seen := 0
	for _, pattern := range []string{"../../examples/*.yaml", "testdata/v0.1/*.yaml"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: %d files, %v", pattern, len(files), err)
		}
		for _, f := range files {
			seen++
			c, err := LoadFiles(f)
			if err != nil {
				t.Errorf("%s:\n%v", f, err)
				continue
			}
			written(t, Marshal, c)
		}
	}
	t.Logf("%d files", seen)
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(example))
	f.Add(DefaultsYAML())
	f.Add([]byte(example + "apiServer: {oidc: {issuerURL: 1}, extraArgs: {a: ~}}\nsingletons: [{}, ~]\n"))
	f.Add([]byte("a: &a [*a]\n<<: *a\n? [x]\n: !!int 1\n"))
	f.Add([]byte("etcd: {heartbeat: -1ns, quota: 8Gi, election: 9223372036854775807ns}\nmasters: [{address: \"::ffff:1.2.3.4%eth0\"}]"))
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := Parse("f", data)
		if err != nil {
			if c != nil || len(FieldErrors(err)) == 0 {
				t.Fatalf("%v, %v", c, err)
			}
			return
		}
		if err := c.Validate(); err != nil {
			t.Fatalf("Parse gave what Validate refuses: %v", err)
		}
		text := must.Get(Marshal(c))(t)
		again, err := Parse("again", text)
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		if twice, err := Marshal(again); err != nil || string(twice) != string(text) {
			t.Fatalf("%v\n%s\n%s", err, text, twice)
		}
	})
}

// The hint validates the files that were read, not those of the real machine.
func TestTheHintNamesWhatWasRead(t *testing.T) {
	l := install(t, "frob: 1\n", nil)
	_, underRoot := Load(l)
	_, byName := LoadFiles(l.ConfigFile())
	for args, err := range map[string]error{"--root " + l.Root: underRoot, l.ConfigFile(): byName} {
		var e *exitcode.Error
		if !errors.As(err, &e) || !strings.HasPrefix(e.Hint, "hactl config validate "+args+";") {
			t.Errorf("%#v, want a hint with %s", err, args)
		}
	}
}
