package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

const (
	madeUpSecret = "made/Up+Secret"
	cleanKeys    = "[default]\naws_access_key_id = ID\naws_secret_access_key = " + madeUpSecret + "\n"
)

// withoutAWS hides the environment and the files of whoever runs the test.
func withoutAWS(t *testing.T) {
	t.Helper()
	t.Setenv("HOME", t.TempDir())
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
}

func fileWith(t *testing.T, text string) string {
	t.Helper()
	return must.WriteFile(t, filepath.Join(t.TempDir(), "keys"), text)
}

func hasKeys(t *testing.T, what, file, secret string) {
	t.Helper()
	access, err := readAccess(file)
	if err != nil {
		t.Errorf("%s: %v", what, err)
		return
	}
	if v, err := access.keys.GetWithContext(nil); err != nil || v.AccessKeyID != "ID" || v.SecretAccessKey != secret {
		t.Errorf("%s: %q and %q, %v", what, v.AccessKeyID, v.SecretAccessKey, err)
	}
}

func TestCredentialsAsPeopleSaveThem(t *testing.T) {
	withoutAWS(t)
	t.Setenv("AWS_PROFILE", "work")
	for name, text := range map[string]string{
		"clean":           cleanKeys,
		"Windows":         "\ufeff" + strings.ReplaceAll(cleanKeys, "\n", "\r\n"),
		"only CR":         strings.ReplaceAll(cleanKeys, "\n", "\r"),
		"from a web page": strings.NewReplacer(" ", "\u00a0", "\n", "\u200b \n  ").Replace(cleanKeys),
		"upper case":      "[default]\nAWS_ACCESS_KEY_ID=ID\nAWS_SECRET_ACCESS_KEY=" + madeUpSecret,
		"for a shell":     "export AWS_ACCESS_KEY_ID='ID'\nexport AWS_SECRET_ACCESS_KEY=\"" + madeUpSecret + "\"\n",
		"comments":        "# ours\n" + strings.ReplaceAll(cleanKeys, "= ID", "= ID # new") + "region =\n",
		"two profiles":    "[work]\naws_access_key_id = other\naws_secret_access_key = other\n" + cleanKeys,
		"only that one":   strings.ReplaceAll(cleanKeys, "default", "work"),
		"a process":       "[default]\ncredential_process = echo {\"AccessKeyId\":\"ID\",\"SecretAccessKey\":\"" + madeUpSecret + "\"}\n",
	} {
		hasKeys(t, name, fileWith(t, text), madeUpSecret)
	}
	const signs = `a#b;c%(d)s==\`
	hasKeys(t, "signs", fileWith(t, strings.ReplaceAll(cleanKeys, madeUpSecret, signs)), signs)
}

func TestBadCredentialsAreNotPrinted(t *testing.T) {
	withoutAWS(t)
	with := func(secret string) string { return strings.ReplaceAll(cleanKeys, madeUpSecret, secret) }
	for text, want := range map[string]string{
		with("\n" + madeUpSecret):                         "line 4",
		with("made/\n  Up+Secret"):                        "line 4",
		with("made/\nUp+Secret=="):                        "line 4",
		with("“" + madeUpSecret + "”"):                    "line 3 has typographic quotes",
		with(`"""` + madeUpSecret):                        "unclosed",
		with("\n[" + madeUpSecret):                        "unclosed",
		with(""):                                          "aws_secret_access_key under [default]",
		"Access key ID,Secret\nID," + madeUpSecret:        "line 1",
		"\xff\xfe[\x00":                                   "UTF-16",
		strings.ReplaceAll(cleanKeys, "default", "other"): "under [default]",
	} {
		file := fileWith(t, text)
		t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
		for _, configured := range []string{file, ""} {
			if _, err := readAccess(configured); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "Up+Secret") {
				t.Errorf("%q: %v, want %q", text, err, want)
			}
		}
	}
	for url, endpoint := range map[string]string{"s3://ID:" + madeUpSecret + "@bucket/prod": "http://127.0.0.1", "s3://bucket/prod": "http://ID:" + madeUpSecret + "@127.0.0.1"} {
		if _, err := NewTarget(url, Options{S3: S3{Endpoint: endpoint}}); err == nil || !strings.Contains(err.Error(), "password") || strings.Contains(err.Error(), "Up+Secret") {
			t.Errorf("%s at %s: %v", url, endpoint, err)
		}
	}
}

func TestCredentialsFromTheEnvironment(t *testing.T) {
	withoutAWS(t)
	missing := filepath.Join(t.TempDir(), "keys")
	if _, err := readAccess(missing); err == nil || !strings.Contains(err.Error(), missing+" does not exist") {
		t.Errorf("without any keys: %v", err)
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", fileWith(t, cleanKeys))
	t.Setenv("AWS_PROFILE", "work")
	if _, err := readAccess(missing); err == nil || !strings.Contains(err.Error(), "under [work]") {
		t.Errorf("without that profile: %v", err)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "ID\r")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "exported\r")
	hasKeys(t, "a new machine", missing, "exported")
	hasKeys(t, "a master", fileWith(t, cleanKeys), madeUpSecret)
}
