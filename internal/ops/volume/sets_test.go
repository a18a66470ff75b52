package volume

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/volumes"
)

func minute(n int) time.Time { return time.Unix(60*int64(n), 0).UTC() }

// listing reads copies such as "b30 a15", with a set's letter and a minute. "-" is no set, and "present" has its data.
func listing(text string) (l volumes.Listing) {
	for word := range strings.FieldsSeq(text) {
		var at int
		if _, err := fmt.Sscan(word[1:], &at); err != nil {
			l.Present, l.Error = word == "present", strings.TrimPrefix(word, "present")
			continue
		}
		l.Copies = append(l.Copies, volumes.Copy{At: minute(at), Set: strings.Trim(word[:1], "-")})
	}
	return l
}

func TestWhichCopiesARestoreTakes(t *testing.T) {
	for name, c := range map[string]struct {
		listings   [3]string
		copies     string
		origin     volumes.Origin // of the first volume
		want, note string         // the set of each step, or "!" if it has failed
	}{
		"a set":                    {listings: [3]string{"b30 a15", "b30 a15", "b30 a15"}, want: "b,b,b,"},
		"lost during an upload":    {listings: [3]string{"b30 a15", "a15", "b30 a15"}, want: "a,a,a,", note: "15m0s older than the newest copy"},
		"the latest all the same":  {listings: [3]string{"b30 a15", "a15", "b30 a15"}, copies: Latest, want: "b,,b,", note: "can lose commits"},
		"a node was off for long":  {listings: [3]string{"b300 a15", "a15", "b300 a15"}, want: "!,!,!,", note: "hactl volume restore -n shop --all --copies set"},
		"that set all the same":    {listings: [3]string{"b300 a15", "a15", "b300 a15"}, copies: LastSet, want: "a,a,a,", note: "get the last set"},
		"copies of 0.5.0":          {listings: [3]string{"-30", "-24", "-23"}, want: ",,,", note: "up to 7m0s apart, and there is no earlier set"},
		"only a set will do":       {listings: [3]string{"-30", "-24", "-23"}, copies: LastSet, want: "!,!,!,", note: "there is no earlier set"},
		"one has never had a copy": {listings: [3]string{"b30 a15", "a15", ""}, want: "a,a,,", note: "get the last set"},
		"an unrelated volume":      {listings: [3]string{"c45 b30", "b30", "-5"}, want: "b,b,,", note: "no earlier set of them all"},
		"a list has failed":        {listings: [3]string{"b30 a15", "b30 a15", "error"}, want: "!,!,!,", note: "--copies latest"},
		"without that list":        {listings: [3]string{"b30 a15", "b30 a15", "error"}, copies: Latest, want: "b,b,!,", note: "do not go back"},
		"one disk is lost":         {listings: [3]string{"present c45", "present c45", "b30 a15"}, origin: volumes.Origin{Set: "a", RestoredAt: minute(20)}, want: ",,,", note: "do not go back"},
		"an interrupted restore":   {listings: [3]string{"present a15", "b30 a15", "b30 a15"}, origin: volumes.Origin{Set: "a", RestoredAt: minute(40)}, want: ",a,a,"},
	} {
		cl := cluster{reports: map[string]volumes.Report{"n0": {Volumes: map[string]volumes.State{"0": {Origin: c.origin}}}}}
		for i, namespace := range []string{"shop", "shop", "shop", "other"} {
			v := &volumes.Volume{}
			v.Name, v.Annotations = fmt.Sprint(i), map[string]string{volumes.SelectedNode: fmt.Sprint("n", i)}
			v.Spec.Local, v.Spec.ClaimRef = &corev1.LocalVolumeSource{}, &corev1.ObjectReference{Namespace: namespace, Name: v.Name}
			cl.volumes = append(cl.volumes, v)
		}
		o := Options{All: true, Copies: c.copies, Every: 15 * time.Minute}
		plan := cl.plan(o)
		lists := cl.listSteps(plan)
		for i, l := range lists {
			answer := listing(c.listings[i])
			answer.ID = l.request.ID
			cluster{reports: map[string]volumes.Report{l.To: {Listings: map[string]volumes.Listing{l.name: answer}}}}.judge(l, cl.volumes[i])
		}
		cl.chooseCopies(lists, o)
		var got []string
		for _, s := range plan {
			got = append(got, map[string]string{planned: s.request.Set, failed: "!"}[s.State])
		}
		notes := strings.Join(Notes(plan), "\n")
		if strings.Join(got, ",") != c.want || !strings.Contains(notes, c.note) || (notes == "") != (c.note == "") {
			t.Errorf("%s: %q, want %q; notes: %s", name, got, c.want, notes)
		}
	}
}

func TestAVolumeThatHasOptedOutIsLeftAlone(t *testing.T) {
	v := &volumes.Volume{}
	v.Annotations, v.Spec.ClaimRef = map[string]string{volumes.SelectedNode: "w1"}, &corev1.ObjectReference{Namespace: "shop", Name: "cache"}
	c := cluster{volumes: []*volumes.Volume{v}, optedOut: map[string]bool{"shop/cache": true}}
	if got := c.plan(Options{All: true})[0].String(); got != "volume shop/cache is not in the backup, and stays as it is on w1" {
		t.Error(got)
	}
	if got := c.plan(Options{Lost: []string{"w1"}})[0].String(); !strings.Contains(got, "NOT restored") || !strings.Contains(got, "delete its claim") {
		t.Errorf("on a lost node: %s", got)
	}
}
