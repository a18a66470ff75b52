package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"
)

// sample is one line of the results.
type sample struct {
	Time    time.Time
	Standby string
	Pods    int
	Name    string
	Value   float64
}

// results are the samples of one kind of standby, and the file that keeps them across runs.
type results struct {
	file, standby string
	samples       []sample
}

func openResults(file, standby string) (*results, error) {
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	r := &results{file: file, standby: standby}
	for n, line := range slices.Collect(bytes.Lines(text)) {
		var s sample
		if err := json.Unmarshal(line, &s); err != nil {
			return nil, fmt.Errorf("%s:%d: %w; delete that line", file, n+1, err)
		}
		if s.Standby == standby {
			r.samples = append(r.samples, s)
		}
	}
	return r, nil
}

func (r *results) add(at size, name string, value float64) error {
	s := sample{time.Now().UTC().Truncate(time.Second), r.standby, at.pods, name, value}
	r.samples = append(r.samples, s)
	f, err := os.OpenFile(r.file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(s), f.Close())
}

// values returns the samples of a measurement in ascending order.
func (r *results) values(at size, name string) (all []float64) {
	for _, s := range r.samples {
		if s.Pods == at.pods && s.Name == name {
			all = append(all, s.Value)
		}
	}
	slices.Sort(all)
	return all
}

func (r *results) median(at size, name string) (value float64, ok bool) {
	all := r.values(at, name)
	if len(all) == 0 {
		return 0, false
	}
	return (all[(len(all)-1)/2] + all[len(all)/2]) / 2, true
}

// extrapolate continues the line through the two largest sizes that have the measurement, until it has reached both
// the nodes and the pods of the largest cluster. A value that fell is noise, and counts as constant.
func (r *results) extrapolate(sizes []size, name string) (value float64, ok bool) {
	sizes = slices.DeleteFunc(slices.Clone(sizes), func(s size) bool { return len(r.values(s, name)) == 0 })
	if len(sizes) < 2 {
		return 0, false
	}
	small, big := sizes[len(sizes)-2], sizes[len(sizes)-1]
	from, _ := r.median(small, name)
	to, _ := r.median(big, name)
	further := max(float64(largest.pods-big.pods)/float64(big.pods-small.pods), float64(largest.nodes-big.nodes)/float64(big.nodes-small.nodes))
	return max(from, to+(to-from)*further), true
}
