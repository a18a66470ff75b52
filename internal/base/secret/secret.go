// Package secret keeps a secret out of messages when somebody has typed it where the name of its file belongs.
package secret

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
)

// Hidden takes the place of such a secret. No file has this name, so whatever opens the file fails, and prints this instead.
const Hidden = "[not shown: give the name of a file, not the secret itself]"

// The kinds of secrets that have a form of their own.
const (
	AgeKey     = "a key for backups"
	Token      = "a token"
	PrivateKey = "a private key"
)

var (
	forms = []struct {
		kind string
		form *regexp.Regexp
	}{
		{AgeKey, regexp.MustCompile(`(?i)AGE-SECRET-KEY-(PQ-)?1[0-9A-Z]{8}`)},
		{Token, regexp.MustCompile(`hactl(-worker)?1\.(\d+\.)?[\w-]{30}`)},
		{PrivateKey, regexp.MustCompile(`PRIVATE KEY-----|LS0tLS1CRUdJTi`)}, // PEM, also in base64
	}
	// usualName matches one line that begins or ends as the names of files do. A key in base64 may begin with a slash.
	usualName = regexp.MustCompile(`^((/([a-z]+|Users|Volumes)|~|\.\.?)/.*|[\w./-]+\.(key|pem|crt|txt|csv|json|ya?ml|conf|token))$`)
)

// Kind returns the kind of secret that text certainly contains; empty: there is none, or the secret has no form, as a password.
func Kind(text string) string {
	for _, f := range forms {
		if f.form.MatchString(text) {
			return f.kind
		}
	}
	return ""
}

// IsName reports whether text is evidently the name of a file, so that a message may quote it.
func IsName(text string) bool { return usualName.MatchString(text) && Kind(text) == "" }

// FileName returns text, which should name a secret's file on this machine, or Hidden if text may be the secret.
func FileName(text string) string {
	if text == "" || text == "-" || IsName(text) {
		return text
	}
	if _, err := os.Lstat(text); err == nil || errors.Is(err, fs.ErrPermission) {
		return text
	}
	return Hidden
}

// Flags are the parsed flags of a command.
type Flags interface {
	String(name string) string
	Set(name, value string) error
}

// HideIn passes the values of the named flags through FileName.
func HideIn(flags Flags, names ...string) error {
	for _, name := range names {
		if FileName(flags.String(name)) == Hidden {
			if err := flags.Set(name, Hidden); err != nil {
				return err
			}
		}
	}
	return nil
}
