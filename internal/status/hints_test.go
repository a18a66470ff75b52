package status_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/relay"
	"github.com/hactl/hactl/internal/status"
)

func TestEveryHintCanBeTypedWhereItIsShown(t *testing.T) {
	desk := &relay.Hints{Flags: "--context prod", File: "prod.yaml", Via: "m1", Relayed: []string{"status", "logs", "events", "addon ls", "backup key", "backup save", "backup verify", "maintenance end", "upgrade status", "upgrade finalize", "volume"}}
	for name := range strings.FieldsSeq("m1 m2 m3 m4 m5 m9 s1 w1 w2 w7") {
		desk.Machines = append(desk.Machines, config.Machine{Name: name, Master: name[0] != 'w', SSH: config.SSH{Host: name}})
	}
	command := regexp.MustCompile(`(sudo )?\b(hactl|journalctl|systemctl|timedatectl) [^;,]*`)
	check := func(place, code, hint, works string) {
		for _, typed := range command.FindAllString(hint, -1) {
			if !regexp.MustCompile(works).MatchString(typed) {
				t.Errorf("%s, %s: %q in %q", place, code, typed, hint)
			}
		}
	}
	for hint, code := range status.HintsOfAllRules(false) {
		check("at the desk", code, desk.Adapt("try: "+hint), `^sudo |--context prod|^hactl apply -f prod.yaml`)
		if regexp.MustCompile(`hactl dev |--context|--root|\bNAME\b`).MatchString(hint) {
			t.Errorf("on a master, %s: %q", code, hint)
		}
	}
	needNodes := []string{status.CodeNodeUnfenced, status.CodePodAccess, status.CodeServicesUnreachable}
	for hint, code := range status.HintsOfAllRules(true) {
		if !slices.Contains(needNodes, code) {
			check("in hactl dev", code, hint, `^hactl dev |--root /dev-cluster/|^timedatectl `)
		}
	}
}
