package config

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// Releases have accepted these files, so they still load.
func TestMisreadValuesAreReported(t *testing.T) {
	const worker = "workers: [{name: w1, address: 192.0.2.21, %s}]\n"
	for text, want := range map[string]string{
		fmt.Sprintf(worker, "labels: {node-role.kubernetes.io/worker: }"):              ":8: workers[0].labels.node-role.kubernetes.io/worker: it has no value",
		fmt.Sprintf(worker, `ssh: {host: "198.51.100.11:2201"}`):                       "write ssh: {host: 198.51.100.11, port: 2201}",
		fmt.Sprintf(worker, `ssh: {host: "2001:db8::21"}, labels: {a: "", rack: 010}`): "",
		"apiServer: {extraArgs: {profiling: }}\n":                                      "apiServer.extraArgs.profiling: it has no value",
		"etcd: {backup: {keep: 030}}\n":                                                "read as 24",
		"etcd: {backup: {keep: 07}}\n":                                                 "",
	} {
		l := install(t, example+text, nil)
		if _, err := Load(l); err != nil {
			t.Errorf("%s: %v", text, err)
		}
		if got := Misread(l); (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: got %v, want %q", text, got, want)
		}
	}
	l := install(t, example+"apiServer: {extraArgs: {v: 2}}\n", map[string]string{"a.yaml": "apiServer: {extraArgs: {v: }}\n"})
	if got := Misread(l); len(got) > 0 {
		t.Errorf("a drop-in that removes an entry: %v", got)
	}
}

// setting returns a file's line that gives the field at path a value. In a list, that is the first entry's field.
func setting(path, value string) string {
	for _, name := range slices.Backward(strings.Split(path, ".")) {
		if list, is := strings.CutSuffix(name, "[]"); is {
			name, value = list, "["+value+"]"
		}
		value = "{" + name + ": " + value + "}"
	}
	return value
}

func withDropIn(text string) (*decoder, *Cluster) {
	return decodeAll([]source{{"a", []byte(twoMasters)}, {"b", []byte(text)}})
}

// The manual's table says which fields have a default.
func TestNoEmptyValueSilentlyMeansADefault(t *testing.T) {
	row := regexp.MustCompile("(?m)^\\| `([a-zA-Z0-9.]+)` \\| (`?[0-9a-z/][^ |]*) \\|")
	same := []string{"", "0", "0s", "false", "none", "any", "ssh's", "shared", "required"} // as an empty value says
	fields, tried := leaves(reflect.TypeFor[Cluster](), ""), 0
	for _, m := range row.FindAllStringSubmatch(must.ReadFile(t, "../../docs/reference/config.md"), -1) {
		if slices.Contains(same, strings.Trim(m[2], "`")) || !slices.Contains(fields, m[1]) {
			continue
		}
		d, c := withDropIn(setting(m[1], `""`))
		if len(d.faults) > 0 {
			d, c = withDropIn(setting(m[1], "0"))
		}
		text := must.Get(Marshal(c))(t)
		isLost := !strings.Contains(string(text), m[1][strings.LastIndex(m[1], ".")+1:]+":") || strings.HasPrefix(m[1], "addons.")
		isRefused := len(d.faults) > 0 || slices.ContainsFunc(c.validate(), func(f *FieldError) bool { return f.Path == m[1] })
		if tried++; isLost && !isRefused && len(d.doubts) == 0 {
			t.Errorf("%s: an empty value silently means %s", m[1], m[2])
		}
	}
	if tried < 40 {
		t.Errorf("only %d fields were tried", tried)
	}
	for path := range emptyMeans {
		if !slices.Contains(fields, path) {
			t.Errorf("there is no field %s", path)
		}
	}
	d, _ := withDropIn(setting("apiServer.oidc.usernamePrefix", `""`))
	must.Contain(t, fmt.Sprint(d.doubts), `b:1: apiServer.oidc.usernamePrefix: "" stands for oidc:; for no prefix, write "-"`)
	if d, _ := decodeAll([]source{{"a", DefaultsYAML()}}); len(d.doubts) > 0 {
		t.Errorf("print-defaults: %v", d.doubts)
	}
}

func TestAPrefixThatBreaksTheYAML(t *testing.T) {
	for _, prefix := range []string{"oidc:", "-"} {
		_, err := Parse("f", []byte(twoMasters+"apiServer:\n  oidc:\n    usernamePrefix: "+prefix+"\n"))
		must.Contain(t, fmt.Sprint(err), "f:7", "put quotes around")
	}
}

func TestASecretInPlaceOfItsFileIsNeverShown(t *testing.T) {
	const mark = "S3CRET00"
	certain := []string{
		"AGE-SECRET-KEY-1" + mark, "hactl1." + mark + strings.Repeat("a", 35) + ".0123abcd", "-----BEGIN EC PRIVATE KEY-----\n" + mark + "\n",
		`{"auths": {"a": {"auth": "` + mark + `"}}}`, "[default]\naws_secret_access_key = " + mark, mark + strings.Repeat("A", 100),
	}
	secrets := map[string][]string{
		"token": {mark}, "token.file": {mark}, "proxy": {"http://me:" + mark + "@proxy:3128"}, "proxy.credentialsFile": {"me:" + mark},
		"etcd.backup.s3.credentialsFile": {"AKIA:" + mark, mark}, "apiServer.tokenAuthFile": {mark + ",me,1"},
		"addons.logging.elasticsearch.credentialsSecret": {"me:" + mark},
		"apiServer.extraArgs.tls-private-key-file":       certain, "singletons[].extraArgs.kubeconfig": certain,
	}
	public := []string{"caFile", "abacPolicyFile", "authenticationFile", "authorizationFile", "caSecret"}
	for _, path := range leaves(reflect.TypeFor[Cluster](), "") {
		if name := path[strings.LastIndex(path, ".")+1:]; regexp.MustCompile(`(?i)(file|key|secret)$`).MatchString(name) && !slices.Contains(public, name) {
			secrets[path] = append(secrets[path], certain...)
		}
	}
	for path, values := range secrets {
		for _, value := range values {
			d, c := withDropIn(setting(path, strconv.Quote(value)))
			valid, err := d.finish(c, "")
			said := fmt.Sprint(err, d.doubts)
			if valid != nil {
				said += fmt.Sprint(valid.Warnings(), valid.Unusable()) + string(must.Get(Marshal(valid))(t))
			}
			if strings.Contains(said, mark) || !strings.Contains(said, strings.ReplaceAll(path, "[]", "[0]")+": ") {
				t.Errorf("%s: %q: %.300s", path, value, said)
			}
		}
	}
	for path, name := range map[string]string{
		"ssh.key": "${HOME}/.ssh/id_ed25519", "images.credentialsFile": "secrets/auth", "token.file": "/srv/a:b",
		"apiServer.tokenAuthFile": "/srv" + strings.Repeat("/directory", 10) + "/tokens.csv",
	} {
		d, c := withDropIn(setting(path, strconv.Quote(name)))
		if text := string(must.Get(Marshal(c))(t)); len(d.doubts) > 0 || !strings.Contains(text, name) {
			t.Errorf("%s: %s is not kept: %v", path, name, d.doubts)
		}
	}
}
