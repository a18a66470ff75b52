package configmaps

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/hactl/hactl/internal/drill/history"
)

func TestNews(t *testing.T) {
	for _, c := range []struct {
		news, wrong string // each is KIND:NAME@REVISION; a list is LIST:NAME@REVISION,…
		waits       bool
	}{
		{"ADDED:a@6 ADDED:b@8", "", false},
		{"ADDED:a@6", "", true},
		{"ADDED:a@6 LIST:a@6,b@8", "", false},
		{"ADDED:b@8", "has not told of written-a", false},
		{"ADDED:b@8 ADDED:a@6", "came after 8", false},
		{"ADDED:a@6 ADDED:a@6 ADDED:b@8", "came after 6", false},
		{"ADDED:a@6 ADDED:b@8 DELETED:a@9", "nobody did that", false},
		{"ADDED:a@6 ADDED:c@7 LIST:a@6,b@8", "written-c was told of", false},
	} {
		n := &informerEvents{known: map[string]int64{}, last: 5}
		for one := range strings.FieldsSeq(c.news) {
			kind, what, _ := strings.Cut(one, ":")
			var all []*metav1.PartialObjectMetadata
			for o := range strings.SplitSeq(what, ",") {
				name, at, _ := strings.Cut(o, "@")
				all = append(all, &metav1.PartialObjectMetadata{Name: prefix + name, ResourceVersion: at})
			}
			if kind == "LIST" {
				n.listed("8", all)
			} else {
				n.changed(watch.EventType(kind), all[0])
			}
		}
		wrong, late := n.judge(history.Seen{Revision: 8, Written: map[string]int64{"written-a": 6, "written-b": 8}})
		if (late != nil) != c.waits || (wrong == nil) != (c.wrong == "") || wrong != nil && !strings.Contains(wrong.Error(), c.wrong) {
			t.Errorf("%s: %v, %v; want %q", c.news, wrong, late, c.wrong)
		}
	}
}
