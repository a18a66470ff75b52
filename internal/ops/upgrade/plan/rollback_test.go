package plan

import (
	"errors"
	"strings"
	"testing"
)

func TestRollbackChecksTheKubelets(t *testing.T) {
	upgraded := []Node{{Name: "n1", Kubelet: "v1.35.4"}, {Name: "n2", Kubelet: "v1.36.3"}}
	for name, c := range map[string]struct {
		nodes  []Node
		err    error
		ignore []string
		errors int
		says   string
	}{
		"a newer patch release": {nodes: []Node{{Name: "n1", Kubelet: "v1.35.9"}}},
		"a newer minor release": {nodes: upgraded, errors: 1, says: "kubelet of n2 (v1.36.3)"},
		"ignored":               {nodes: upgraded, ignore: []string{CheckKubelets}, says: "n2"},
		"the API is down":       {err: errors.New("connection refused"), says: "could not check"},
	} {
		found := judgeRollback(c.nodes, c.err, "v1.35.4", c.ignore)
		if found.Count(Error) != c.errors || (len(found) == 0) != (c.says == "") || !strings.Contains(found.String(), c.says) {
			t.Errorf("%s: %s", name, found)
		}
	}
}
