package main

import (
	"encoding/xml"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestTranscript(t *testing.T) {
	const log = `=== RUN   TestJourney/a_cluster
    desk_test.go:90: desk: hactl apply
        prod is not recorded
    desk_test.go:91: recording: $ hactl apply
        m1  done: install hactl v0.4.0-git20261230035405.g4226bbc (8s)
        m1  warning TimeSync: could not be checked
        ` + `
        prod is healthy
    desk_test.go:92: desk: hactl status
        prod is not recorded
    lab_test.go:7: recording: # m2 loses its power
PASS
`
	const want = "$ hactl apply\nm1  done: install hactl v0.4.0… (8s)\nprod is healthy\n# m2 loses its power\n"
	for _, prefix := range []string{"", "04:21:06 "} {
		if got := transcript(prefix + strings.ReplaceAll(log, "\n", "\n"+prefix)); got != want {
			t.Errorf("with the prefix %q, the transcript is\n%s", prefix, got)
		}
	}
}

func TestPictureHasTheText(t *testing.T) {
	var svg struct {
		Lines []string `xml:"text"`
	}
	must.Do(t, xml.Unmarshal([]byte(picture("$ a && b\n<h1>\n"+strings.Repeat("ä", columns+1)+"\n")), &svg))
	if want := []string{"$ a && b", "<h1>", strings.Repeat("ä", columns-1) + "…"}; !slices.Equal(svg.Lines, want) {
		t.Errorf("it has %q, want %q", svg.Lines, want)
	}
}

func TestThePictureIsThatOfTheTranscript(t *testing.T) {
	read := func(name string) string {
		text := must.Get(os.ReadFile("../../" + name))(t)
		return string(text)
	}
	if read(pictureFile) != picture(read(transcriptFile)) {
		t.Errorf("%s is out of date: go run ./tools/recording", pictureFile)
	}
}
