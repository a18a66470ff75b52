package layout

import "github.com/hactl/hactl/internal/base/plain"

// RootFlag returns " --root DIR", to be appended to a command in a hint, or "" without a Root.
func (l Layout) RootFlag() string {
	if l.Root == "" {
		return ""
	}
	return " --root " + plain.Word(l.Root)
}

// RootArgs returns the arguments that give another hactl process this layout.
func (l Layout) RootArgs() []string {
	if l.Root == "" {
		return nil
	}
	return []string{"--root", l.Root}
}
