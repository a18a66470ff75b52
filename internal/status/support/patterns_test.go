package support

import (
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/test/must"
)

func TestWhatLooksLikeASecret(t *testing.T) {
	ticket := joining.Ticket{Cluster: "prod", Token: "abcdef.0123456789abcdef", Servers: []string{"10.0.0.1:6443"}}.String()
	for text, want := range map[string]string{
		"hactl join --worker " + ticket + " --no-wait":         "hactl join --worker # --no-wait",
		"--secret-key=abc --pace=5":                            "--secret-key=# --pace=5",
		"--secret-key abc":                                     "--secret-key #",
		"    --s3-secret-key\n    abc\n    --pace":             "    --s3-secret-key\n    #\n    --pace",
		"- --encryption-key\n- abc":                            "- --encryption-key\n- #",
		"aws_secret_access_key = wJalr/K7M+DENG\r\nregion = x": "aws_secret_access_key = #\r\nregion = x",
		"aws_secret_access_key\t=\t/Jalr/K7M+DENG":             "aws_secret_access_key\t=\t#",
		"aws_session_token = 1234+abcd/efgh":                   "aws_session_token = #",
		"SECRET_KEY_BASE=abc MINIO_SECRET_KEY='a b' x":         "SECRET_KEY_BASE=# MINIO_SECRET_KEY='#' x",
		`{"secretKey" : "a \" b, c", "n": 1}`:                  `{"secretKey" : "#", "n": 1}`,
		`"{\"password\":\"a b\"}"`:                             `"{\"password\":\"#\"}"`,
		`password="cut off`:                                    `password="# off`,
		"https://ada:p@ss@proxy/ https://ghp_abc@host/":        "https://#proxy/ https://#host/",
		"https://s3/b?X-Amz-Signature=abc":                     "https://s3/b?X-Amz-Signature=#",
		"--kubelet-client-key=/etc/kubernetes/pki/a.key":       "",
		"--secret-key-file=key --client-key /data/pki/a.key":   "",
		`{"token":4001,"key":"/registry/pods"} token=17 pid=3`: "",
		"--use-service-account-credentials=true":               "",
		`password="" --password --pace`:                        "",
	} {
		if want = strings.ReplaceAll(want, "#", Removed); want == "" {
			want = text
		}
		for _, around := range []string{"", "\na line\n"} {
			if got := string(Scrubber{}.Clean([]byte(around + text + around))); got != around+want+around {
				t.Errorf("got  %q\nwant %q", got, around+want+around)
			}
		}
	}
}

// Whatever the credentials file has is removed, however short it is, and also from a wrapped line.
func TestCredentialsAreKnown(t *testing.T) {
	h, _ := planted(t)
	h.Cluster.Etcd.Backup.S3.CredentialsFile = "/etc/s3"
	const file = "[default]\r\nregion = eu-west-1\r\naws_secret_access_key = \"minio/admin\"\r\nwrapped+rest\r\nproxy_password = tr0ub4dor\r\n"
	must.Do(t, os.WriteFile(h.Layout.Under("/etc/s3"), []byte(file), 0o600))
	got := NewScrubber(h.Layout, h.Cluster).Clean([]byte("[default] eu-west-1 minio/admin wrapped+rest tr0ub4dor"))
	if want := "[default] eu-west-1 " + Removed + " " + Removed + " " + Removed; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
