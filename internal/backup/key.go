package backup

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"filippo.io/age"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/lenient"
)

// NewRecoveryKey returns the content of a new key file, like age-keygen's but without the public
// key: anybody with that could make backups that look like ours.
func NewRecoveryKey(cluster string) ([]byte, error) {
	id, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, "# Opens every backup of the cluster %s. Keep it somewhere other than the masters.\n%s\n", cluster, id), nil
}

// formerKey begins the lines of a key file with the keys that it has replaced. They are comments, so that no
// program, and no older hactl, encrypts a backup to them.
const formerKey = "# former key: "

// WithFormerKeys returns the key file text with the keys that only the file old has, so that it opens their backups, too.
func WithFormerKeys(text, old []byte) []byte {
	for _, key := range keyForm.FindAll(old, -1) {
		if !bytes.Contains(text, key) {
			text = fmt.Appendf(slices.Clip(text), "%s%s\n", formerKey, key)
		}
	}
	return text
}

// Supersedes reports whether the key file next comes from a rotation, and has the current key of the file old.
func Supersedes(next, old []byte) bool {
	key := keyForm.Find(old)
	return key != nil && bytes.Contains(next, key) && bytes.Contains(next, []byte(formerKey))
}

// ownKeys finds the keys that NewRecoveryKey and WithFormerKeys have written.
var ownKeys = regexp.MustCompile(`(other than the masters\.\s+|` + formerKey + `)` + keyForm.String())

// WithLaterKeys is WithFormerKeys for a file that supersedes text. It takes nothing from another cluster's file, and no
// key of the user's own, which must not get onto the masters.
func WithLaterKeys(text, file []byte) []byte {
	later := bytes.Join(ownKeys.FindAll([]byte(lenient.Text(file)), -1), []byte("\n"))
	if !Supersedes(later, text) {
		return text
	}
	return WithFormerKeys(text, later)
}

// Keys returns the keys in a key file, the current one first.
func Keys(file []byte) []string { return keyForm.FindAllString(string(file), -1) }

// SameKey reports whether two key files have the same current key.
func SameKey(a, b []byte) bool { return bytes.Equal(keyForm.Find(a), keyForm.Find(b)) }

// ReadIdentities reads a key file: the recovery key, or one of age-keygen. Its errors do not
// contain the key.
func ReadIdentities(file string) ([]age.Identity, error) {
	_, ids, err := ReadKeyFile(file)
	return ids, err
}

// ReadKeyFile is ReadIdentities, and also returns the content, because a pipe can be read only once.
func ReadKeyFile(file string) ([]byte, []age.Identity, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, nil, exitcode.Errorf(exitcode.Failed, "read the key for backups: %w", err).
			WithHint("use --identity FILE; hactl backup key > FILE on a master creates it")
	}
	ids, err := ParseIdentities(text)
	if err != nil {
		return nil, nil, exitcode.Errorf(exitcode.Failed, "read the key for backups: %s: %w", file, err).
			WithHint("use --identity FILE, with a file that contains a line AGE-SECRET-KEY-1…")
	}
	return text, ids, nil
}

// keyForm finds X25519 keys in other text.
var keyForm = regexp.MustCompile(`(?i)AGE-SECRET-KEY-1[0-9A-Z]{58}`)

// ParseIdentities parses the content of a key file, however it was saved, pasted or typed from
// paper. Its errors do not contain the key.
func ParseIdentities(data []byte) ([]age.Identity, error) {
	text := lenient.Text(data)
	ids, err := currentIdentities(text)
	if err != nil {
		return nil, err
	}
	for _, rest := range strings.Split(text, formerKey)[1:] {
		if id, err := age.ParseX25519Identity(keyForm.FindString(rest)); err == nil {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// currentIdentities is ParseIdentities without the former keys.
func currentIdentities(text string) ([]age.Identity, error) {
	var lines strings.Builder
	for line := range strings.Lines(text) {
		lines.WriteString(strings.TrimSpace(line) + "\n")
	}
	ids, err := age.ParseIdentities(strings.NewReader(lines.String()))
	if err == nil {
		return ids, nil
	}
	found, squeezed := lenient.Secrets(text, keyForm)
	ids = nil
	for _, key := range found {
		if id, err := age.ParseX25519Identity(strings.ToUpper(key)); err == nil {
			ids = append(ids, id)
		}
	}
	// A damaged key among good ones may be the very one that is needed.
	if len(ids) == 0 || len(ids) < len(found) {
		return nil, fmt.Errorf("not an age key file: %s", whyNoKey(squeezed))
	}
	return ids, nil
}

// whyNoKey says what a file without a valid key contains instead. squeezed is from lenient.Secrets.
func whyNoKey(squeezed string) string {
	switch {
	case squeezed == "":
		return "it is empty, or has only comments"
	case strings.HasPrefix(squeezed, `{\rtf`), strings.HasPrefix(squeezed, "PK\x03\x04"), strings.HasPrefix(squeezed, "%PDF"):
		return "it is a formatted document; save the key as plain text"
	case strings.HasPrefix(squeezed, "age-encryption.org/"), strings.Contains(squeezed, "BEGINAGEENCRYPTEDFILE"):
		return "it is encrypted; if it is a key with a passphrase, decrypt it with age -d"
	case strings.Contains(squeezed, "-----BEGIN"):
		return "it is a key or certificate in PEM"
	case strings.Contains(strings.ToUpper(squeezed), "SECRET"):
		return "the key's checksum is wrong: " + lenient.Mistyped(squeezed) + " (58 characters follow KEY-1, and none of them is 1, B, I or O)"
	case strings.Contains(squeezed, "age1"):
		return "it has the public key, but only the secret one decrypts"
	}
	return "it contains no secret key"
}

// Recipients returns the keys to which backups are encrypted: those that belong to the private
// keys in recovery (but not to its former keys), and those in texts (age1…).
func Recipients(recovery []byte, texts []string) ([]age.Recipient, error) {
	var to []age.Recipient
	current, _, _ := strings.Cut(lenient.Text(recovery), formerKey)
	ids, err := currentIdentities(current)
	if err != nil {
		return nil, fmt.Errorf("the recovery key: %w", err)
	}
	for _, id := range ids {
		if x, ok := id.(*age.X25519Identity); ok {
			to = append(to, x.Recipient())
		}
	}
	for _, text := range texts {
		r, err := age.ParseX25519Recipient(text)
		if err != nil {
			return nil, exitcode.Errorf(exitcode.Usage, "etcd.backup.recipients: %q: %w", text, err).WithHint("age-keygen prints one: age1…")
		}
		to = append(to, r)
	}
	if len(to) == 0 {
		return nil, errors.New("there is no key to which the backup could be encrypted")
	}
	return to, nil
}
