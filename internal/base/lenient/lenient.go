// Package lenient reads text as editors save it and people type it.
package lenient

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
)

const utf8Mark = "\ufeff"

// Text returns the content of a file in UTF-8 without a byte order mark. PowerShell's > writes
// UTF-16, and some editors add the mark.
func Text(data []byte) string {
	order := utf16Order(data)
	if order == nil {
		return strings.TrimPrefix(string(data), utf8Mark)
	}
	var units []uint16
	for i := 0; i+1 < len(data); i += 2 {
		units = append(units, order.Uint16(data[i:]))
	}
	return strings.TrimPrefix(string(utf16.Decode(units)), utf8Mark)
}

// utf16Order recognizes UTF-16 by its mark, or by a first character from ASCII; nil: it is not.
func utf16Order(data []byte) binary.ByteOrder {
	switch {
	case len(data) < 2:
		return nil
	case data[0] == 0xff && data[1] == 0xfe, data[0] != 0 && data[1] == 0:
		return binary.LittleEndian
	case data[0] == 0xfe && data[1] == 0xff, data[0] == 0 && data[1] != 0:
		return binary.BigEndian
	}
	return nil
}

// CheckEncoding returns an error for a file that Text would have to convert. It is for files that
// other programs read.
func CheckEncoding(data []byte) error {
	const fix = "save it as UTF-8 without a byte order mark"
	switch {
	case utf16Order(data) != nil:
		return fmt.Errorf("it is in UTF-16; %s", fix)
	case bytes.HasPrefix(data, []byte(utf8Mark)):
		return fmt.Errorf("it begins with a byte order mark; %s", fix)
	}
	return nil
}

// Secrets returns the different keys or tokens of the given form in text, whatever surrounds them
// (quotes, NAME=, remarks), even if they were wrapped or written in groups. Lines that begin with #
// do not count. The form must determine where a secret ends, and should include a checksum.
// squeezed is the text that was searched, for finding out what is wrong with it.
func Secrets(text string, form *regexp.Regexp) (found []string, squeezed string) {
	var b strings.Builder
	for _, line := range strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		line = strings.Map(visible, line)
		if !strings.HasPrefix(line, "#") {
			b.WriteString(line)
		}
	}
	for _, secret := range form.FindAllString(b.String(), -1) {
		if !slices.Contains(found, secret) {
			found = append(found, secret)
		}
	}
	return found, strings.Trim(b.String(), "\"'`“”„‘’")
}

// visible is for strings.Map: it drops spaces, and characters such as the zero-width space.
func visible(r rune) rune {
	if unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) {
		return -1
	}
	return r
}

// Mistyped says why the checksum of a secret in ASCII may be wrong, without revealing the secret.
func Mistyped(secret string) string {
	if i := strings.IndexFunc(secret, func(r rune) bool { return r > unicode.MaxASCII }); i >= 0 {
		return fmt.Sprintf("character %d is not ASCII; a word processor or a chat may have replaced it", i+1)
	}
	return "it was cut short or mistyped"
}
