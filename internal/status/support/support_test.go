package support

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

// planted is a master with secrets, which are also in its log.
func planted(t *testing.T) (h Host, secrets map[string]string) {
	t.Helper()
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, l.MkdirAll())
	store := must.Get(pki.New(pki.Config{Dir: l.PKI(), Cluster: "prod"}))(t)
	must.Get(store.EnsureCAs())(t)
	must.Get(store.EnsureKubeconfigs(l.Kubernetes(), "https://10.0.0.1:6443"))(t)
	must.Get(kube.EnsureEncryption(l))(t)
	read := func(path string) string { return string(must.Get(os.ReadFile(path))(t)) }
	after := func(text, mark string) string {
		_, rest, found := strings.Cut(text, mark)
		if !found {
			t.Fatalf("no %s in %s", mark, text)
		}
		value, _, _ := strings.Cut(strings.TrimSpace(rest), "\n")
		return value
	}
	c := config.Default()
	c.Masters = []config.Master{{Name: "m1", Address: "10.0.0.1"}}
	c.APIServer.TokenAuthFile = "/etc/tokens.csv"
	c.Singletons = []config.Singleton{{Name: "mine", Command: []string{"/opt/mine", "--token=t0k3n-of-ada", "--password", "tr0ub4dor", "--pace", "5"}}}
	token := pki.NewToken(time.Now().Add(time.Hour))
	for path, text := range map[string]string{l.TokenFile(): token, l.Under(c.APIServer.TokenAuthFile): "short1,ada,7\n", l.UnitsFile(): "[]", l.TrendsFile(): `[{"dbSizeBytes":7}]`} {
		must.Do(t, os.WriteFile(path, []byte(text), 0o600))
	}
	pem := read(filepath.Join(l.PKI(), "ca.key"))
	secrets = map[string]string{
		"the masters' token":           token,
		"a CA's key":                   strings.Split(pem, "\n")[1],
		"the admin's key":              after(read(l.Kubeconfig("admin")), "client-key-data: "),
		"the key of etcd's Secrets":    after(read(kube.EncryptionFile(l)), "secret: "),
		"a static token":               "short1",
		"a worker's token":             "abcdef.0123456789abcdef",
		"a backup's key":               "AGE-SECRET-KEY-1QQQQQQ",
		"a service account's token":    "eyJhbGciOi.eyJzdWIiOi.c2lnbmF0dXJl",
		"a header":                     "Zm9vOmJhcmJheg==",
		"a URL's password":             "hunter22",
		"a password by its name":       "correct-horse",
		"a password in JSON in a text": "battery-staple",
		"a singleton's token":          "t0k3n-of-ada",
		"a cloud's key":                "wJalr/K7MDENG",
		"a password as an argument":    "tr0ub4dor",
	}
	log := pem + "starts with " + secrets["the masters' token"] + "\n" +
		secrets["a CA's key"] + "\nkubeconfig " + secrets["the admin's key"] + "\n" + secrets["the key of etcd's Secrets"] +
		"\nstatic short1\njoin " + secrets["a worker's token"] + "\nidentity=" + secrets["a backup's key"] +
		"\ntoken: " + secrets["a service account's token"] + "\nAuthorization: Basic " + secrets["a header"] +
		"\nproxy http://ada:hunter22@proxy:3128/\npassword=correct-horse rest\n" + `{"msg":"{\"password\":\"battery-staple\"}"}` +
		"\nholding, token 4001, pid 77\ntoken=4001\nno db-password yet\n[\"--password\",\"tr0ub4dor\"]\n"
	must.Do(t, os.WriteFile(l.LogFile("hactl-etcd"), []byte(log), 0o600))
	return Host{Cluster: c, Name: "m1", Layout: l, Units: []units.Unit{
		{Name: "hactl-etcd", Exec: []string{"hactl", "etcd", "run", "--password=correct-horse"}},
		{Name: "mine", Exec: []string{"/opt/mine", "--token=t0k3n-of-ada", "--password", "tr0ub4dor", "--pace", "5", "AWS_SECRET_ACCESS_KEY=wJalr/K7MDENG"}},
	}}, secrets
}

func TestSecretsAreRemoved(t *testing.T) {
	h, secrets := planted(t)
	var b bytes.Buffer
	must.Do(t, h.Part(t.Context(), &b))
	for what, secret := range secrets {
		for _, s := range []string{secret, base64.StdEncoding.EncodeToString([]byte(secret))} {
			if at := bytes.Index(b.Bytes(), []byte(s)); at >= 0 {
				t.Errorf("%s is in it: …%.80q…", what, b.Bytes()[max(0, at-20):])
			}
		}
	}
	for _, want := range []string{"holding, token 4001, pid 77", "token=4001", "no db-password yet", "--pace\n    5", "    etcd\n    run", "starts with " + Removed, "MemTotal", "kind: Cluster", `"dbSizeBytes":7`} {
		if !bytes.Contains(b.Bytes(), []byte(want)) {
			t.Errorf("%q is missing", want)
		}
	}
}

func TestTheArchiveBeginsWithAList(t *testing.T) {
	h, _ := planted(t)
	var part bytes.Buffer
	must.Do(t, h.Part(t.Context(), &part))
	files, err := ReadPart(&part)
	if err != nil || len(files) < 5 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	files = append(files, File{Name: "../../etc/passwd", What: "somebody's prank", Text: []byte("x")})
	contents := Contents(files, []string{"m2: no answer"})
	var b bytes.Buffer
	must.Do(t, Archive(&b, "hactl-support", contents, files))
	unpacked := must.Get(gzip.NewReader(&b))(t)
	in, names := tar.NewReader(unpacked), []string(nil)
	for {
		head, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		must.Do(t, err)
		if names = append(names, head.Name); len(names) == 1 {
			text, _ := io.ReadAll(in)
			for _, want := range []string{"m1/log/hactl-etcd.log", "the end of the log", "missing  m2: no answer"} {
				if !strings.Contains(string(text), want) {
					t.Errorf("%s lacks %q:\n%s", head.Name, want, text)
				}
			}
		}
	}
	if names[0] != "hactl-support/CONTENTS.txt" || len(names) != len(files)+1 || names[len(names)-1] != "hactl-support/etc/passwd" {
		t.Errorf("the archive has %v", names)
	}
}
