package backup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/lenienttest"
)

func TestKeysAsPeopleSaveAndTypeThem(t *testing.T) {
	id := newKey(t)
	key := id.String()
	files := lenienttest.Files(key)
	files["typed from paper"] = []byte(strings.ToLower(key[:24] + " " + key[24:32] + " " + key[32:]))
	for name, data := range files {
		if ids, err := ParseIdentities(data); err != nil || len(ids) == 0 || fmt.Sprint(ids[0]) != key {
			t.Errorf("%s: %v", name, err)
		}
	}
	for text, want := range map[string]string{
		key[:30] + "O" + key[31:]:          "checksum is wrong",
		key[:60]:                           "cut short",
		strings.Replace(key, "-", "–", 1):  "character 4 is not ASCII",
		id.Recipient().String():            "public key",
		"-----BEGIN AGE ENCRYPTED FILE---": "age -d",
		`{\rtf1 ` + key[:40] + `\par `:     "plain text",
		"# nothing\n":                      "empty",
	} {
		if _, err := ParseIdentities([]byte(text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), key[16:30]) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
