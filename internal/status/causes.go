package status

import (
	"regexp"
	"slices"
	"strings"
)

// Cause is a fault, with everything that is wrong because of it.
type Cause struct {
	Level   Level    // of the most serious reason
	Reasons []Reason // the fault itself; more than one if several lead to the same effects
	Effects []Reason
}

// Causes sorts the reasons of a judged report for people: the cause first, and its effects with
// it. The most serious comes first.
func Causes(reasons []Reason) []Cause {
	group := make([]int, len(reasons)) // a number for each; those that belong together share one
	effect := make([]bool, len(reasons))
	for i := range reasons {
		group[i] = i
	}
	for i, x := range reasons {
		for k, y := range reasons {
			if i == k || !leadsTo(x, y) {
				continue
			}
			effect[k] = true
			from, to := group[k], group[i]
			for n := range group {
				if group[n] == from {
					group[n] = to
				}
			}
		}
	}
	var causes []Cause
	at := map[int]int{}
	for i, x := range reasons { // the most serious first, as Judge sorts them
		n, known := at[group[i]]
		if !known {
			n = len(causes)
			at[group[i]] = n
			causes = append(causes, Cause{Level: x.Level})
		}
		if effect[i] {
			causes[n].Effects = append(causes[n].Effects, x)
		} else {
			causes[n].Reasons = append(causes[n].Reasons, x)
		}
	}
	return causes
}

// effects lists what follows from a fault anywhere in the cluster.
var effects = map[string][]string{
	CodeMasterUnreachable: {CodeEtcdNoQuorum, CodeEtcdNoSpare, CodeSpareTakesOver, CodeSpareHeld},
	CodeEtcdDataLost:      {CodeEtcdNoQuorum, CodeEtcdNoSpare},
	CodeEtcdUnreachable:   {CodeEtcdNoQuorum, CodeEtcdNoSpare},
	CodeEtcdNoQuorum:      {CodeAPIServerNone, CodeFrontDoor, CodeVIPNoHolder, CodeSingletonUnknown},
	CodeEtcdAlarm:         {CodeEtcdUsage, CodeAPIServerNone, CodeFrontDoor, CodeVIPNoHolder},
	CodeAPIServerNone:     {CodeFrontDoor, CodeVIPNoHolder},
	CodeVIPNoHolder:       {CodeFrontDoor},
	CodeRestoreUnfinished: {CodeNothingAnswers, CodeEtcdNoQuorum, CodeEtcdNoSpare},
}

// localEffects lists what follows from a fault of a master, or of a part of it, in the same place.
var localEffects = map[string][]string{
	CodePortBlocked: {CodeEtcdNoLeader, CodeEtcdUnreachable},
	CodeProcessNotActive: {
		CodeEtcdUnreachable, CodeAPIServerNotReady, CodeBalancerNotServing, CodeAgentUnreachable, CodeWatchdogHeld,
		CodeSingletonNoHolder, CodeSingletonNoStandby, CodeSingletonSilent,
	},
	CodeEtcdDiverged:       {CodeProcessNotActive, CodeProcessFlapping, CodeEtcdUnreachable, CodeWatchdogHeld},
	CodeEtcdDataLost:       {CodeProcessNotActive, CodeProcessFlapping, CodeEtcdUnreachable, CodeWatchdogHeld},
	CodeAPIServerNotReady:  {CodeWatchdogHeld},
	CodeEtcdUnreachable:    {CodeWatchdogHeld},
	CodeRestoreUnfinished:  {CodeProcessNotActive, CodeAgentUnreachable},
	CodeCertificateOverdue: {CodeCertificateExpiring, CodeCertificateExpired},
}

func leadsTo(x, y Reason) bool {
	if slices.Contains(effects[x.Code], y.Code) {
		return true
	}
	from, to := x.Place(), y.Place()
	there := from == to || strings.HasPrefix(to, from+"/") || strings.HasSuffix(from, "/podmaster@"+to)
	return there && slices.Contains(localEffects[x.Code], y.Code)
}

// Place is the master and unit that the reason is about, such as m2/hactl-etcd, or its object if
// that is something else.
func (x Reason) Place() string {
	if master, is := strings.CutPrefix(x.Object, "etcd/"); is {
		return master + "/hactl-etcd"
	}
	return x.Object
}

// MergeReasons joins reasons that differ only in the master, or the singleton, that they name.
func MergeReasons(reasons []Reason) []Reason {
	type kind struct{ code, text, hint string }
	var kinds []kind
	var all []Reason
	names := map[kind][]string{}
	for _, x := range reasons {
		name, _, _ := strings.Cut(x.Place(), "/")
		k := kind{x.Code, rename(x.Text, name, "\x00"), withoutMaster(x.Hint, name)}
		if names[k] == nil {
			kinds, all = append(kinds, k), append(all, x)
		}
		names[k] = append(names[k], name)
	}
	for i, k := range kinds {
		if len(names[k]) > 1 {
			all[i].Text, all[i].Hint = strings.ReplaceAll(k.text, "\x00", enumerate(names[k])), forMasters(k.hint, names[k])
		}
	}
	return all
}

// withoutMaster replaces the master for which a hint is by \x00.
func withoutMaster(hint, master string) string {
	if arguments, dev := strings.CutPrefix(hint, "hactl dev "); dev {
		words := strings.Split(arguments, " ")
		if i := slices.Index(words, master); i >= 0 {
			words[i] = "\x00"
		}
		return "hactl dev " + strings.Join(words, " ")
	}
	if root, ends := strings.CutSuffix(hint, "/"+master); ends {
		return root + "/\x00"
	}
	return strings.Replace(hint, "on "+master+": ", "on \x00: ", 1)
}

// forMasters is the opposite of withoutMaster, for several masters: one command to type on all of
// them, or one command for each.
func forMasters(hint string, masters []string) string {
	if !strings.Contains(hint, "\x00") || strings.Contains(hint, "on \x00: ") {
		return strings.ReplaceAll(hint, "\x00", enumerate(masters))
	}
	commands := make([]string, len(masters))
	for i, master := range masters {
		commands[i] = strings.ReplaceAll(hint, "\x00", master)
	}
	return strings.Join(commands, "; ")
}

var words = regexp.MustCompile(`[\pL\pN_][\pL\pN_.-]*`)

// rename replaces a name, but not the same letters within another one.
func rename(text, name, by string) string {
	return words.ReplaceAllStringFunc(text, func(word string) string {
		if bare := strings.TrimRight(word, "."); bare == name {
			return by + word[len(bare):]
		}
		return word
	})
}

// enumerate is "m1, m2 and m3".
func enumerate(names []string) string {
	last := len(names) - 1
	if last < 1 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}
