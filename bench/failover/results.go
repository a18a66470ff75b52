package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"
)

// The stacks.
const (
	ours  = "hactl"
	guide = "stock"
	tuned = "tuned"
)

func stacks() []string { return []string{ours, guide, tuned} }

const (
	usualRepeats = 20
	// fewestRepeats is how many a verdict needs: with fewer, chance explains any difference.
	fewestRepeats = 4
)

// setting is how the clients behave. Only results of the same setting are compared.
type setting struct {
	Rate     int
	Patience time.Duration
	Watches  int           `json:",omitempty"`
	Pressure time.Duration `json:",omitempty"` // zero: usualPressure
}

func usual() setting { return setting{Rate: 10, Patience: 7 * time.Second} }

// sample is one incident, and what the clients noticed of it.
type sample struct {
	Stack, Failure, Host, Commit string
	setting
	Time    time.Time
	Clients map[string]noticed `json:",omitempty"` // by kind
	NewPod  figure             `json:",omitzero"`  // seconds until it had a node
	Address handOver           `json:",omitzero"`
	App     appNoticed         `json:",omitzero"`
	Rest    map[string]costs   `json:",omitempty"` // by role
	// Mishap, if it is set, says what went wrong instead: the incident could not be measured, or the
	// cluster did not recover from it.
	Mishap string `json:",omitempty"`
}

// figure is a measured value.
type figure struct {
	Value float64
	Open  bool `json:",omitempty"` // it was still growing when the measurement ended
}

// failed returns how many requests of all clients have failed.
func (s sample) failed() (n figure) {
	for _, c := range s.Clients {
		n = figure{n.Value + c.Failed.Value, n.Open || c.Failed.Open}
	}
	return n
}

func (s sample) String() string {
	t := fmt.Sprintf("%s %s: %s", s.Time.Format("15:04:05.000"), s.Stack, s.Failure)
	if s.Mishap != "" {
		return t + ": MISHAP: " + s.Mishap + "\n"
	}
	if s.Failure == atRest {
		return t + "\n" + restTable(samples{s}, false)
	}
	t += " (" + s.Host + ")\n"
	if slices.Contains(appSamples(), s.Failure) {
		for _, m := range appMetrics(s.Failure) {
			t += fmt.Sprintf("  %s: %s\n", m.name, m.text(m.of(s)))
		}
		return t
	}
	for _, kind := range kinds() {
		c := s.Clients[kind]
		t += fmt.Sprintf("  %s: pause %s, slowest %s, informer %s, %s failed\n", kind, seconds(c.Pause), seconds(c.Slowest), seconds(c.Informer), count(c.Failed))
		if s.Failure == slowDisk {
			t += fmt.Sprintf("    median of writes %s, normal after %s\n", seconds(c.Writing.Median), seconds(c.Writing.Normal))
		}
		for _, why := range c.Why {
			t += "    " + why + "\n"
		}
	}
	if s.Address != (handOver{}) {
		t += fmt.Sprintf("  virtual IP: taken after %s, shared until %s\n", seconds(s.Address.Taken), seconds(s.Address.Shared))
	}
	if s.NewPod.Value > 0 {
		t += "  new pod: " + seconds(s.NewPod) + "\n"
	}
	return t
}

type samples []sample

// keep appends the samples to the file, in one write.
func (all samples) keep(file string) error {
	var lines bytes.Buffer
	for _, s := range all {
		if err := json.NewEncoder(&lines).Encode(s); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(lines.Bytes())
	return errors.Join(err, f.Close())
}

// forget removes the samples of these stacks from the file.
func forget(file string, stacks []string) error {
	all, err := readAll(file)
	if err != nil || len(all) == 0 {
		return err
	}
	if err := os.Remove(file); err != nil {
		return err
	}
	return slices.DeleteFunc(all, func(s sample) bool { return slices.Contains(stacks, s.Stack) }).keep(file)
}

// readSamples returns the file's samples with this setting.
func readSamples(file string, with setting) (samples, error) {
	all, err := readAll(file)
	return slices.DeleteFunc(all, func(s sample) bool { return s.setting != with }), err
}

func readAll(file string) (samples, error) {
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var all samples
	for lines := json.NewDecoder(f); ; {
		var s sample
		switch err := lines.Decode(&s); {
		case errors.Is(err, io.EOF):
			return all, nil
		case err != nil:
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		all = append(all, s)
	}
}

// of returns the samples of one failure in one stack, without the mishaps.
func (all samples) of(stack, failure string) samples {
	return slices.DeleteFunc(slices.Clone(all), func(s sample) bool { return s.Stack != stack || s.Failure != failure || s.Mishap != "" })
}

// lacking returns the incidents with which the stack would have so many rounds, round by
// round, so that what changes during a run affects all failures alike.
func (all samples) lacking(stack string, failures []failure, repeats int) (todo []failure) {
	for round := range repeats {
		for _, f := range failures {
			due, earlier := f.due(round, repeats)
			if due && f.possible(stack) && len(all.of(stack, f.name)) <= earlier {
				todo = append(todo, f)
			}
		}
	}
	return todo
}

// complete reports whether each stack has had so many rounds of the failures, and enough for verdicts.
func (all samples) complete(failures []failure, repeats int) bool {
	repeats = max(repeats, fewestRepeats)
	return !slices.ContainsFunc(stacks(), func(stack string) bool { return len(all.lacking(stack, failures, repeats)) > 0 })
}

// controlHolds returns an error if requests have failed although nothing else did.
func (all samples) controlHolds() error {
	for _, s := range all {
		if s.Failure == control && s.failed().Value > 0 {
			return fmt.Errorf("requests failed in %s's control run at %s, so its figures are not valid: on a quiet machine, run -again -stack %[1]s; or start anew with a lower -rate",
				s.Stack, s.Time.Format(time.DateTime))
		}
	}
	return nil
}

// commitsOf names the commits that were measured.
func commitsOf(all samples) string {
	var commits []string
	for _, s := range all {
		if name := "`" + s.Commit + "`"; !slices.Contains(commits, name) {
			commits = append(commits, name)
		}
	}
	return strings.Join(commits, ", ")
}
