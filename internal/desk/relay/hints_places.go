package relay

import (
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/remote"
)

var (
	placed = regexp.MustCompile(`\bon ([\w.-]+(?:(?:, | and )[\w.-]+)*|(?:a|any|every) master|another master|a worker): ` +
		`((?:hactl|journalctl|systemctl|timedatectl|df) [^;\n]*)`)
	unitLog  = regexp.MustCompile(`^journalctl -u (\S+)( -n \d+)?$`)
	rollOut  = regexp.MustCompile(`hactl bootstrap on (?:each|every) master(?:(?: and|, then) hactl join --worker on (?:the workers|each worker))?`)
	fetchKey = regexp.MustCompile(`on a machine that is not a master: (\(umask 077 && )ssh \S+ `)
	// anywhere matches the commands that are not relayed, and do the same on every master.
	anywhere = regexp.MustCompile(`(try: |; |: )(hactl (?:etcd (?:alarm|member list|status|usage|defrag|compact)|` +
		`singleton|lb status|secrets|cert rotate-(?:ca|sa)|token rotate)\b)`)
)

// fromHere replaces the commands for other machines by the administrator's own, or else by ssh.
func (h *Hints) fromHere(line string) string {
	if h.File != "" {
		line = rollOut.ReplaceAllLiteralString(line, "hactl apply -f "+plain.Word(h.File))
	}
	if h.Flags != "" {
		line = fetchKey.ReplaceAllString(line, "$1")
	}
	line = placed.ReplaceAllStringFunc(line, func(hint string) string {
		parts := placed.FindStringSubmatch(hint)
		var commands []string
		for _, m := range h.machinesAt(parts[1]) {
			steps := strings.Split(parts[2], ", then ")
			for i, step := range steps {
				if i == 0 || strings.HasPrefix(step, "hactl ") {
					steps[i] = h.commandFor(m, step)
				}
			}
			commands = append(commands, strings.Join(steps, ", then "))
		}
		switch {
		case len(commands) == 0:
			return hint
		case len(commands) > 1 && parts[1] == "every master": // they wait for each other
			return "each in a terminal of its own: " + strings.Join(commands, "; ")
		}
		return strings.Join(commands, "; ")
	})
	for _, m := range h.machinesAt(h.Via) {
		for _, at := range slices.Backward(anywhere.FindAllStringSubmatchIndex(line, -1)) {
			if before := line[:at[4]]; !placeBefore.MatchString(before) {
				line = before + login(m) + line[at[4]:]
			}
		}
	}
	return line
}

// machinesAt returns the machines that a place names; none if any name is unknown.
func (h *Hints) machinesAt(place string) (all []config.Machine) {
	switch place {
	case "every master":
		return slices.DeleteFunc(slices.Clone(h.Machines), func(m config.Machine) bool { return !m.Master })
	case "a worker", "another master":
		all = slices.DeleteFunc(slices.Clone(h.Machines), func(m config.Machine) bool { return m.Master == (place == "a worker") || m.Name == h.Via })
		return all[:min(len(all), 1)]
	case "a master", "any master":
		place = h.Via
	}
	for name := range strings.SplitSeq(strings.ReplaceAll(place, " and ", ", "), ", ") {
		i := slices.IndexFunc(h.Machines, func(m config.Machine) bool { return m.Name == name })
		if i < 0 {
			return nil
		}
		all = append(all, h.Machines[i])
	}
	return all
}

// commandFor returns what runs a command on m.
func (h *Hints) commandFor(m config.Machine, command string) string {
	if h.Flags != "" && m.Master {
		words := strings.TrimPrefix(unitLog.ReplaceAllString(command, "hactl logs $1"), "hactl ")
		if relayed := firstWords(h.Relayed, words); relayed != "" {
			return "hactl " + relayed + " " + h.Flags + " --via " + m.Name + words[len(relayed):]
		}
	}
	return login(m) + command
}

// login returns what precedes a command for root on m. sudo and hactl may ask, so it gets a terminal.
func login(m config.Machine) string {
	text := "ssh -t "
	for _, arg := range remote.SSHArgs(m.SSH) {
		text += plain.Word(arg) + " "
	}
	if m.SSH.User != "root" {
		text += "sudo "
	}
	return text
}
