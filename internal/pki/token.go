package pki

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/lenient"
)

// The printed format of a token is
//
//	hactl1.<32 random bytes, base64url without padding>.<8 hex digits>
//	hactl1.<end, in Unix seconds>.<32 random bytes>.<8 hex digits>
//
// where the last part is the beginning of a SHA-256 of the middle, to detect tokens that were
// truncated or mistyped. The first format never expires. Keys are derived from the expiry as
// well, so changing it by hand results in a useless token.
const (
	tokenPrefix = "hactl1."
	tokenBytes  = 32
)

// tokenForm finds a token in other text.
var tokenForm = regexp.MustCompile(`hactl1\.(?:[0-9]+\.)?[\w-]{43}\.[0-9a-f]{8}`)

// ErrToken is returned, wrapped, for text that is not a token of NewToken.
var ErrToken = errors.New("not a token")

// ErrTokenExpired is returned, wrapped, by TokenValid for an expired token.
var ErrTokenExpired = errors.New("the token expired")

// NewToken creates a cluster's token, in its printable form. It expires at until, in whole
// seconds; the zero time: never.
func NewToken(until time.Time) string {
	t := token{secret: make([]byte, tokenBytes)}
	_, _ = rand.Read(t.secret) // it never fails: without randomness the program exits
	if !until.IsZero() {
		t.until = until.Unix()
	}
	return t.format()
}

// token is the content of the printable form.
type token struct {
	secret []byte
	until  int64 // Unix seconds; 0: it does not expire
}

func (t token) format() string {
	body := base64.RawURLEncoding.EncodeToString(t.secret)
	if t.until != 0 {
		body = strconv.FormatInt(t.until, 10) + "." + body
	}
	return tokenPrefix + body + "." + tokenSum(body)
}

// salt returns HKDF's salt, which includes the expiry.
func (t token) salt() []byte {
	if t.until == 0 {
		return []byte("hactl token v1")
	}
	return []byte("hactl token v1 until " + strconv.FormatInt(t.until, 10))
}

func tokenSum(body string) string {
	sum := sha256.Sum256([]byte("hactl token " + body))
	return hex.EncodeToString(sum[:4])
}

// parseToken parses the printable form. Its errors never contain it.
func parseToken(text string) (token, error) {
	text = strings.TrimSpace(text)
	bad := func(why string) (token, error) { return token{}, fmt.Errorf("%w: %s", ErrToken, why) }
	rest, ok := strings.CutPrefix(text, tokenPrefix)
	switch {
	case text == "":
		return bad("it is empty")
	case strings.HasPrefix(text, "hactl-worker1."):
		return bad("this one is for workers")
	case !ok:
		return bad("it does not begin with " + tokenPrefix + "; your own password is too weak, because anybody who records the network traffic can try guesses")
	}
	body, sum, ok := strings.CutLast(rest, ".")
	if !ok || sum != tokenSum(body) {
		return bad("its checksum is wrong: " + lenient.Mistyped(text))
	}
	var t token
	if end, after, ok := strings.Cut(body, "."); ok {
		until, err := strconv.ParseInt(end, 10, 64)
		if err != nil || until < 1 || until > maxUntil || strconv.FormatInt(until, 10) != end {
			return bad("its expiry time is invalid")
		}
		t.until, body = until, after
	}
	var err error
	t.secret, err = base64.RawURLEncoding.Strict().DecodeString(body)
	if err != nil || len(t.secret) != tokenBytes {
		return bad(fmt.Sprintf("it must contain %d bytes", tokenBytes))
	}
	// 32 random bytes have about 30 different values; typed ones have only a few.
	distinct := slices.Compact(slices.Sorted(slices.Values(t.secret)))
	if len(distinct) < 16 {
		return bad("its bytes are not random")
	}
	return t, nil
}

// maxUntil is the end of the year 9999; later times have no standard notation.
const maxUntil = 253402300799

// TokenUntil returns when a token expires; the zero time: never. It returns ErrToken, wrapped,
// for text that is not a token.
func TokenUntil(text string) (time.Time, error) {
	t, err := parseToken(text)
	if err != nil || t.until == 0 {
		return time.Time{}, err
	}
	return time.Unix(t.until, 0), nil
}

// TokenValid returns nil if a token is valid, and otherwise ErrTokenExpired with the time, or
// ErrToken.
func TokenValid(text string, now time.Time) error {
	until, err := TokenUntil(text)
	if err != nil {
		return err
	}
	if !until.IsZero() && !now.Before(until) {
		return exitcode.Errorf(exitcode.Refused, "%w at %s", ErrTokenExpired, until.UTC().Format(time.RFC3339)).
			WithHint("hactl token rotate, on a running master; then copy its token file here")
	}
	return nil
}

// TokenFingerprint identifies a token without revealing it, by 8 hex digits that are derived like
// a key.
func TokenFingerprint(text string) (string, error) {
	key, err := DeriveKey(text, "fingerprint", 16)
	if err != nil {
		return "", err
	}
	return hex.EncodeToString(key[:4]), nil
}

// CheckToken returns the reason why a token cannot be used (ErrToken), or nil.
func CheckToken(text string) error {
	_, err := parseToken(text)
	return err
}

// WriteToken writes a token file. "" removes the token but leaves an empty file, so that the file
// stays hidden from the units that do not need it (WriteSecret).
func WriteToken(path, text string) error {
	if text == "" {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return WriteSecret(path, nil)
	}
	return WriteSecret(path, []byte(text+"\n"))
}

// ReadToken reads a token file. It refuses files that others can read (exitcode.Refused), and
// invalid tokens (exitcode.Usage). If the file is missing or empty, it returns fs.ErrNotExist,
// wrapped. It also returns expired tokens (see TokenValid).
func ReadToken(path string) (string, error) {
	hint := fmt.Sprintf("hactl token create > %s && chmod 600 %s", path, path)
	fi, err := os.Stat(path)
	if err != nil {
		return "", exitcode.Errorf(exitcode.Usage, "read the token: %w", err).WithHint("%s (on one master; copy it to the others)", hint)
	}
	if !fi.Mode().IsRegular() {
		return "", exitcode.Errorf(exitcode.Usage, "read the token: %s is not a file", path)
	}
	if perm := fi.Mode().Perm(); perm&0o077 != 0 {
		return "", exitcode.Errorf(exitcode.Refused, "others can read the token %s (mode %04o)", path, perm).
			WithHint("chmod 600 %s; if someone may have read it, make a new one: hactl token create", path)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("read the token: %w", err)
	}
	text, n := FindToken(data)
	if n > 1 {
		return "", exitcode.Errorf(exitcode.Usage, "%s contains %d different tokens", path, n).WithHint("keep only the one that the other masters have")
	}
	if text == "" {
		return "", exitcode.Errorf(exitcode.Usage, "there is no token in %s: %w", path, fs.ErrNotExist).WithHint("%s (on one master; copy it to the others)", hint)
	}
	if err := CheckToken(text); err != nil {
		return "", exitcode.Errorf(exitcode.Usage, "the token in %s: %w", path, err).WithHint("%s", hint)
	}
	return text, nil
}

// FindToken returns the first token in a file's content, however it was saved or pasted, and how
// many there are. If there is none, CheckToken can say what is wrong with text.
func FindToken(data []byte) (text string, n int) {
	found, squeezed := lenient.Secrets(lenient.Text(data), tokenForm)
	if len(found) == 0 {
		return squeezed, 0
	}
	return found[0], len(found)
}

// DeriveKey derives a key of n bytes (at most 8160) from a token for one purpose, with
// HKDF-SHA256 (RFC 5869): it reveals nothing about keys for other purposes or the token. It
// returns ErrToken for an invalid token. Include the cluster's name in the purpose if clusters
// can share a token.
func DeriveKey(text, purpose string, n int) ([]byte, error) {
	t, err := parseToken(text)
	if err != nil {
		return nil, err
	}
	if purpose == "" || n < 16 {
		return nil, fmt.Errorf("derive a key: it needs a purpose and at least 16 bytes, not %q and %d", purpose, n)
	}
	key, err := hkdf.Key(sha256.New, t.secret, t.salt(), purpose, n)
	if err != nil {
		return nil, fmt.Errorf("derive the key for %s: %w", purpose, err)
	}
	return key, nil
}
