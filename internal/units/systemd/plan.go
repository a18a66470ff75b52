package systemd

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/units"
)

// Render implements units.Host, for the running systemd and kernel.
func (m *Manager) Render(ctx context.Context, p units.Plan) ([]units.File, error) {
	version, err := m.Version(ctx)
	if err != nil {
		return nil, err
	}
	return RenderPlan(p, ThisMachine(version))
}

// RenderPlan returns the unit files of p in starting order, for the systemd and kernel that on
// describes. The target comes last.
func RenderPlan(p units.Plan, on Options) ([]units.File, error) {
	on.Target = p.Target
	var files []units.File
	for _, s := range p.Services {
		box := sandboxFor(p, s)
		if exec, env := onStdin(s.Exec, s.Key), onStdin(s.Env, s.Key); !slices.Equal(exec, s.Exec) || !slices.Equal(env, s.Env) {
			box.Stdin, s.Exec, s.Env = s.Key, exec, env
		}
		if s.Socket != nil {
			box.SocketUnit = s.Name + ".socket"
			text, err := RenderSocket(s.Name, s.Socket.Description, p.Target, s.Socket.Addresses...)
			if err != nil {
				return nil, err
			}
			files = append(files, units.File{Name: box.SocketUnit, Text: text})
		}
		s.LogFile, on.Fingerprint = "", s.Fingerprint // log to the journal
		text, err := Render(s.Unit, box, on)
		if err != nil {
			return nil, err
		}
		files = append(files, units.File{Name: FileName(s.Name), Text: text})
	}
	if p.Target == "" {
		return files, nil
	}
	var wants []string
	for _, f := range files {
		if len(p.Only) == 0 || slices.ContainsFunc(p.Only, func(unit string) bool { return FileName(unit) == f.Name }) {
			wants = append(wants, f.Name)
		}
	}
	text, err := RenderTarget(p.Target, p.Description, wants...)
	if err != nil {
		return nil, err
	}
	return append(files, units.File{Name: p.Target, Text: text}), nil
}

// onStdin names the standard input in each of words that is file, or ends in =file. Those after "--" are a child's.
func onStdin(words []string, file string) []string {
	words = slices.Clone(words)
	for i := 0; file != "" && i < len(words) && words[i] != "--"; i++ {
		if words[i] == file || strings.HasSuffix(words[i], "="+file) {
			words[i] = strings.TrimSuffix(words[i], file) + "/dev/stdin"
		}
	}
	return words
}

// sandboxFor adds the paths from the configuration to the service's standard sandbox.
func sandboxFor(p units.Plan, s units.Service) Sandbox {
	box := SandboxOf(p.Layout, s.Name)
	if s.Trusted {
		box.trust(p.Layout)
	}
	if s.Root {
		box.User = ""
	}
	box.Prepare, box.Reads, box.Plugins = s.Prepare, s.Reads, s.Plugins
	box.Opens, box.Creates = append(box.Opens, s.Opens...), append(box.Creates, s.Creates...)
	box.Hidden = append(box.Hidden, hide(s.Hidden...)...)
	for _, dir := range s.Writes {
		if !slices.Contains(box.ReadWrite, dir) {
			box.ReadWrite = append(box.ReadWrite, dir)
		}
	}
	return box
}
