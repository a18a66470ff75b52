package binaries

import (
	"errors"
	"net/url"
	"regexp"
)

// credentials matches up to the last @ of an address with a scheme, or of one that lacks it and
// begins with USER:PASSWORD. Unlike a URL parser, it also finds a password that is not escaped.
var credentials = regexp.MustCompile(`(?s)^(?:(.*?://)|[^/]*:).*@`)

// Redacted returns a mirror's address for messages: without its password, and without its user
// name, which is often a token.
func Redacted(address string) string { return credentials.ReplaceAllString(address, "${1}xxxxx@") }

// withoutAddress removes the URL, which has the user name, from an error of net/http.
func withoutAddress(err error) error {
	if about := (*url.Error)(nil); errors.As(err, &about) {
		return about.Err
	}
	return err
}
