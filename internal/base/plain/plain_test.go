package plain

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// others are names that somebody may choose, and how they are displayed.
var others = map[string]string{
	"m1":                          "m1",
	"kube scheduler":              "kube scheduler",
	"m1\x1b[2J\x1b]0;x\x07":       "m1 [2J ]0;x",
	"m1\u009b31m":                 "m1 31m",
	"m1\nm2  leader\tready":       "m1 m2 leader ready",
	"m1\r\x08\x7f":                "m1",
	"ab\u202etxt.exe\u2066\u200b": "ab txt.exe",
	"a\u3164\u2800\u00a0\u3000b":  "a b",
	"\xff\xfe broken":             "\ufffd broken",
	"grüße 世界 🙂":                  "grüße 世界 🙂",
}

func TestText(t *testing.T) {
	for in, want := range others {
		if got := Text(in); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}

func TestTable(t *testing.T) {
	var b strings.Builder
	must.Do(t, Table(&b, [][]string{{"NAME", "HOLDER", "NOTE"}, {"世界", "m1\x1b[2J\nfake  row", ""}, {"long-name", "e\u0301", "x"}}))
	want := "NAME       HOLDER           NOTE\n世界       m1 [2J fake row\nlong-name  e\u0301                x\n"
	if b.String() != want {
		t.Errorf("got\n%s\nwant\n%s", b.String(), want)
	}
}

func TestMessages(t *testing.T) {
	var b strings.Builder
	in := "hactl: m1\x1b[2J: no\ntry: this\u202e\n"
	if n, err := Messages(&b).Write([]byte(in)); n != len(in) || err != nil || b.String() != "hactl: m1 [2J: no\ntry: this \n" {
		t.Errorf("%d, %v, %q", n, err, b.String())
	}
}

func FuzzText(f *testing.F) {
	for in := range others {
		f.Add(in)
	}
	f.Fuzz(func(t *testing.T, in string) {
		got := Text(in)
		if strings.ContainsFunc(got, func(r rune) bool { return !shown(r) }) || strings.Contains(got, "  ") || Text(got) != got {
			t.Errorf("%q became %q", in, got)
		}
	})
}
