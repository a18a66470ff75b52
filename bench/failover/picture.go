package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"math"
	"text/template"
	"time"
)

// The picture's measures, in pixels.
const (
	left, right = 290, 880 // of the time axis
	top         = 30
	line        = 18 // the height of a control plane's line
	space       = 12 // between two failures
	shortest    = 10 * time.Millisecond
	widest      = time.Minute
)

// colours are readable on light and on dark pages.
var colours = map[string]string{ours: "#2f9e6e", theirs: "#d9730d"}

//go:embed picture.svg
var pictureText string

var pictureTemplate = template.Must(template.New("picture.svg").Parse(pictureText))

// strip is what happened in one control plane at each repeat of a failure.
type strip struct {
	Failure string // empty: that of the line above
	Plane   string
	Colour  string
	Y       int
	Median  int
	Dots    []dot
	Text    string // for those who cannot see it
}

type dot struct {
	X, Y int
	Open bool // it took longer
}

type mark struct {
	X    int
	Text string
}

// picture returns an SVG with a line for each failure and control plane, and a dot for each repeat.
func picture(all []sample) []byte {
	var strips []strip
	y := top
	for _, f := range failures() {
		name := f.name
		for _, plane := range []string{ours, theirs} {
			some := of(all, plane, f.name, setting{})
			if len(some) == 0 {
				continue
			}
			gaps := sorted(some, f.noticed)
			s := strip{Failure: name, Plane: plane, Colour: colours[plane], Y: y + line/2, Median: place(gaps[len(gaps)/2].Duration)}
			s.Text = fmt.Sprintf("%s, %s: median %s s, longest %s s, %d times", f.name, plane, gaps[len(gaps)/2].seconds(), gaps[len(gaps)-1].seconds(), len(gaps))
			for i, g := range gaps {
				s.Dots = append(s.Dots, dot{X: place(g.Duration), Y: s.Y - 4 + i*5%9, Open: g.open}) // side by side if they are alike
			}
			strips = append(strips, s)
			name, y = "", y+line
		}
		if name == "" {
			y += space
		}
	}
	marks := []mark{
		{place(10 * time.Millisecond), "10 ms"}, {place(100 * time.Millisecond), "100 ms"}, {place(time.Second), "1 s"}, {place(10 * time.Second), "10 s"}, {place(time.Minute), "1 min"},
	}
	var out bytes.Buffer
	if err := pictureTemplate.Execute(&out, map[string]any{
		"Strips": strips, "Marks": marks, "Left": left, "Right": right, "Top": top, "Bottom": y, "Width": right + 20, "Height": y + 10,
	}); err != nil {
		panic(err) // only if the template does not fit the data
	}
	return out.Bytes()
}

// place returns where on the logarithmic time axis d is.
func place(d time.Duration) int {
	part := math.Log(float64(max(d, shortest))/float64(shortest)) / math.Log(float64(widest)/float64(shortest))
	return left + int(math.Round(min(part, 1)*(right-left)))
}
