package status

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/base/plain"
)

// Formats for Render.
const (
	FormatTable = "table"
	FormatWide  = "wide"
	FormatJSON  = "json"
	FormatYAML  = "yaml"
)

// Formats lists the formats, for help texts.
func Formats() []string { return []string{FormatTable, FormatWide, FormatJSON, FormatYAML} }

// Render writes r to w. For an unknown format it returns an error without writing anything.
func Render(w io.Writer, r *Report, format string) error {
	var b strings.Builder
	switch format {
	case FormatTable, "":
		table(&b, r)
	case FormatWide:
		wide(&b, r)
	case FormatJSON:
		data, err := json.MarshalIndent(r, "", "  ")
		if err != nil {
			return fmt.Errorf("render status as JSON: %w", err)
		}
		b.Write(append(data, '\n'))
	case FormatYAML:
		data, err := yaml.Marshal(r)
		if err != nil {
			return fmt.Errorf("render status as YAML: %w", err)
		}
		b.Write(data)
	default:
		return fmt.Errorf("output format %q: want one of %s", format, strings.Join(Formats(), ", "))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// section writes an empty line, and rows in aligned columns. The first row is the header.
func section(b *strings.Builder, rows [][]string) {
	b.WriteByte('\n')
	_ = plain.Table(b, rows) // a strings.Builder does not fail
}

// optionalSection is like section, but writes nothing if there is only the header.
func optionalSection(b *strings.Builder, rows [][]string) {
	if len(rows) > 1 {
		section(b, rows)
	}
}

// table is the short format: the health, a line for each master, the singletons, and then what
// is wrong or unknown.
func table(b *strings.Builder, r *Report) {
	headline(b, r)
	heading := []string{"MASTER", "ADDRESS"}
	for _, part := range cellParts {
		heading = append(heading, strings.ToUpper(part))
	}
	rows := [][]string{append(heading, "HOLDS")}
	for _, m := range r.Masters {
		row := []string{m.Name, m.Address}
		for _, c := range Cells(r, &m) {
			row = append(row, c.text())
		}
		rows = append(rows, append(row, holdsWord(r, m.Name)))
	}
	section(b, rows)
	singletonRows(b, r)
	reasons(b, r)
	unknowns(b, r)
}

func headline(b *strings.Builder, r *Report) {
	fmt.Fprintf(b, "%s is %s", cmp.Or(plain.Text(r.Cluster), "cluster"), r.Verdict)
	if r.Verdict != Healthy && len(r.Reasons) > 0 {
		fmt.Fprintf(b, ": %s", plain.Text(inOneSentence(Causes(r.Reasons)[0])))
	} else {
		b.WriteString(r.Workloads.reservation())
	}
	fmt.Fprintf(b, "\n%s", plain.Text(etcdLine(&r.Etcd)))
	if line := versionsLine(r); line != "" {
		fmt.Fprintf(b, "\n%s", plain.Text(line))
	}
	if f := r.FrontDoor; f != nil {
		fmt.Fprintf(b, "\ncontrol-plane endpoint %s: %s", plain.Text(f.Address), servingCell(f.Serving).Word)
		if f.Why != "" && f.Serving != Yes {
			fmt.Fprintf(b, " (%s)", plain.Text(f.Why))
		}
	}
	if r.VIP != nil {
		fmt.Fprintf(b, "\n%s", plain.Text(vipLine(r)))
	}
	if r.Failover != nil {
		fmt.Fprintf(b, "\n%s", plain.Text(failoverLine(r.Failover)))
	}
	if len(r.Addons) > 0 {
		fmt.Fprintf(b, "\n%s", plain.Text(addonsLine(r)))
	}
	volumeLines(b, r)
	if k := r.Backups; k != nil && !k.Made.IsZero() {
		fmt.Fprintf(b, "\nlast backup: %s ago", age(r.Time.Sub(k.Made)))
		if t := k.TestRestore; t != nil && t.Error == "" {
			fmt.Fprintf(b, "; test restore %s ago", age(r.Time.Sub(t.At)))
		}
		if len(k.Continuous) > 0 {
			c, which := k.Unsaved(), "the loss of all masters"
			if c.OwnDisk {
				which = "a restore from a master's own disk"
			}
			fmt.Fprintf(b, "\ncontinuous backup: %s would now cost %s of writes", which, age(c.Unsaved.Duration()+time.Second-1))
		}
	}
	b.WriteByte('\n')
}

// outages are the effects of a fault that a headline names first, since users notice them.
var outages = []struct{ code, text string }{
	{CodeEtcdNoQuorum, "etcd has no quorum"},
	{CodeAPIServerNone, "the Kubernetes API is down"},
}

func inOneSentence(c Cause) string {
	var noticed []string
	for _, o := range outages {
		if slices.ContainsFunc(c.Effects, func(x Reason) bool { return x.Code == o.code }) {
			noticed = append(noticed, o.text)
		}
	}
	fault := MergeReasons(c.Reasons)[0].Text
	if len(noticed) == 0 {
		return fault
	}
	return enumerate(noticed) + ", because " + fault
}

func etcdLine(e *Etcd) string {
	up, voters := countVoters(e)
	line := fmt.Sprintf("etcd: %d of %d voters respond", up, voters)
	switch e.Quorum {
	case Yes:
		line += ", quorum"
	case No:
		line += ", no quorum"
	default:
		line += ", quorum unknown"
	}
	if e.Leader != "" && e.Quorum != No { // a leader that has lost its followers does not know it immediately
		line += ", leader " + e.Leader
	}
	if e.Term > 0 {
		line += fmt.Sprintf(", term %d", e.Term)
	}
	return line
}

func singletonRows(b *strings.Builder, r *Report) {
	rows := [][]string{{"SINGLETON", "HOLDER", "TOKEN", "SINCE", "WAITING"}}
	for _, s := range r.Singletons {
		if s.Extra {
			s.Name += " (not in the configuration)"
		}
		if s.Known == "" {
			rows = append(rows, []string{s.Name, "unknown", "-", "-", "-"})
			continue
		}
		holder, token, began := "nobody", "-", "-"
		if s.Holder != "" {
			holder, token, began = s.Holder, fmt.Sprint(s.Token), since(r.Time, s.Since)
		}
		if s.Paused {
			holder += " (paused)"
		}
		waiting := cmp.Or(strings.Join(s.Waiting, ","), "nobody")
		if s.Waiting == nil {
			waiting = "unknown"
		}
		if s.Known == Stale {
			holder, waiting = holder+" (last known)", "-"
		}
		rows = append(rows, []string{s.Name, holder, token, began, waiting})
	}
	optionalSection(b, rows)
}

func reasons(b *strings.Builder, r *Report) {
	if len(r.Reasons) == 0 {
		return
	}
	b.WriteByte('\n')
	told := map[string]bool{} // every command is printed once, with the most serious reason
	try := func(indent, hint string) {
		isNew := false
		for command := range strings.SplitSeq(hint, "; ") {
			untold := command != "" && !told[command]
			isNew = isNew || untold
			told[command] = true
		}
		if isNew {
			fmt.Fprintf(b, "%stry: %s\n", indent, plain.Text(hint))
		}
	}
	for _, c := range Causes(r.Reasons) {
		for _, x := range MergeReasons(c.Reasons) {
			since := ""
			if t := r.Since(x); !t.IsZero() {
				since = ", for " + age(r.Time.Sub(t))
			}
			fmt.Fprintf(b, "%-9s %s%s\n", c.Level, plain.Text(x.Text), since)
			try("          ", x.Hint)
		}
		for _, x := range MergeReasons(c.Effects) {
			fmt.Fprintf(b, "          so: %s\n", plain.Text(x.Text))
			try("              ", x.Hint)
		}
	}
}

func unknowns(b *strings.Builder, r *Report) {
	if len(r.Unknown) == 0 {
		return
	}
	b.WriteByte('\n')
	for i, u := range r.Unknown {
		same := func(o Unknown) bool { return o.Object == u.Object && o.Why == u.Why }
		if slices.IndexFunc(r.Unknown, same) < i {
			continue // printed together with the first one
		}
		var what []string
		for _, o := range r.Unknown {
			if same(o) {
				what = append(what, o.What)
			}
		}
		fmt.Fprintf(b, "unknown   %s of %s: %s\n", plain.Text(strings.Join(what, ", ")), plain.Text(u.Object), plain.Text(u.Why))
	}
}
