// Package lenienttest writes secrets as editors save them and people type them.
package lenienttest

import "unicode/utf16"

// Files returns, by description, contents of files that all mean secret.
func Files(secret string) map[string][]byte {
	var little, big []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + secret + "\r\n")) {
		little, big = append(little, byte(u), byte(u>>8)), append(big, byte(u>>8), byte(u))
	}
	head, tail := secret[:len(secret)/2], secret[len(secret)/2:]
	return map[string][]byte{
		"plain":                []byte(secret),
		"from Notepad":         []byte("\ufeff" + secret + "\r\n\r\n"),
		"from PowerShell":      little,
		"UTF-16, big-endian":   big,
		"UTF-16 without mark":  little[2:],
		"wrapped":              []byte("  " + head + "\r\n  " + tail + "\n"),
		"from a web page":      []byte("\u00a0" + head + "\u200b" + tail + "\u00a0"),
		"in quotes":            []byte("“" + secret + "”\n"),
		"as a variable":        []byte("export SECRET='" + secret + "'\n"),
		"with remarks":         []byte("# prod\r" + secret + " # added by Ada\r"),
		"pasted a second time": []byte(secret + "\n" + secret + "\n"),
	}
}
