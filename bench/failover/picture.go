package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"math"
	"text/template"
)

// The picture's measures, in pixels.
const (
	left, right = 290, 880 // of the time axis
	top         = 30
	line        = 18 // the height of a control plane's line
	space       = 12 // between two failures
)

// The ends of the time axis, in seconds.
const shortest, widest = 0.01, 60

// colours are readable on light and on dark pages.
var colours = map[string]string{ours: "#2f9e6e", guide: "#d9730d", tuned: "#5b7fe0"}

// caption shows the picture in docs/benchmarks.md.
const caption = `
![A dot for each repeat, on a logarithmic time axis](failover.svg)

A dot is one repeat's longest pause of any client, or for the scheduler the new pod's wait. Lines are medians.
`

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

// picture returns an SVG with a line for each failure and stack, and a dot for each repeat.
func picture(all samples) []byte {
	var strips []strip
	y := top
	for _, f := range failures() {
		name := f.name
		for _, plane := range stacks() {
			some := all.of(plane, f.name)
			if len(some) == 0 {
				continue
			}
			gaps := metric{of: f.longestWait}.sorted(some)
			s := strip{Failure: name, Plane: plane, Colour: colours[plane], Y: y + line/2, Median: place(median(gaps).Value)}
			s.Text = fmt.Sprintf("%s, %s: median %s s, longest %s s, %d times", f.name, plane, seconds(median(gaps)), seconds(gaps[len(gaps)-1]), len(gaps))
			for i, g := range gaps {
				s.Dots = append(s.Dots, dot{X: place(g.Value), Y: s.Y - 4 + i*5%9, Open: g.Open}) // side by side if they are alike
			}
			strips = append(strips, s)
			name, y = "", y+line
		}
		if name == "" {
			y += space
		}
	}
	ticks := []mark{{place(0.01), "10 ms"}, {place(0.1), "100 ms"}, {place(1), "1 s"}, {place(10), "10 s"}, {place(60), "1 min"}}
	var out bytes.Buffer
	if err := pictureTemplate.Execute(&out, map[string]any{
		"Strips": strips, "Marks": ticks, "Left": left, "Right": right, "Top": top, "Bottom": y, "Width": right + 20, "Height": y + 10,
	}); err != nil {
		panic(err) // only if the template does not fit the data
	}
	return out.Bytes()
}

// place returns where on the logarithmic time axis so many seconds are.
func place(seconds float64) int {
	part := math.Log(max(seconds, shortest)/shortest) / math.Log(widest/shortest)
	return left + int(math.Round(min(part, 1)*(right-left)))
}

// longestWait returns the wait of a new pod if the failure hits the scheduler, and otherwise the longest
// pause of any client.
func (f failure) longestWait(s sample) (longest figure) {
	if f.at == schedulerPart {
		return s.NewPod
	}
	for _, c := range s.Clients {
		if c.Pause.Value > longest.Value {
			longest = c.Pause
		}
	}
	return longest
}
