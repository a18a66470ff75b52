package applier

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
)

const (
	// annotationIgnore lists fields that are only set while the object lacks them. It may be in the manifest, or only
	// on the object, since a chart's output is hard to edit.
	annotationIgnore = "hactl.dev/ignore-fields"

	// A repair is shown until repairMemory has passed without another. From fightRepairs on, it is a fight.
	repairMemory = 15 * time.Minute
	fightRepairs = 3
)

// filledIn has the fields of webhooks, APIServices and CRDs that charts ship with a first value for their controller.
var filledIn = []string{"/webhooks/*/clientConfig/caBundle", "/webhooks/*/failurePolicy", "/spec/caBundle", "/spec/conversion/webhook/clientConfig/caBundle"}

func ignored(o *unstructured.Unstructured) []string {
	return strings.FieldsFunc(o.GetAnnotations()[annotationIgnore], func(c rune) bool { return c == ',' || unicode.IsSpace(c) })
}

// checkIgnored returns an error if a manifest exempts a field that it does not have.
func checkIgnored(o *unstructured.Unstructured) error {
	unknown := ignored(o)
	pair{want: o.Object}.edit(func(f pair) (any, bool) {
		unknown = slices.DeleteFunc(unknown, f.matches)
		return f.want, len(unknown) == 0
	})
	if len(unknown) > 0 {
		return fmt.Errorf("metadata.annotations[%s]: Invalid value: %q is no field of the manifest: "+
			"write a JSON pointer, such as /spec/template/spec/containers/*/resources", annotationIgnore, unknown[0])
	}
	return nil
}

// yielding returns the manifest of an object that exists, without what is left to others, and those fields that differ.
func (it *item) yielding() (o *unstructured.Unstructured, left []string) {
	exempt := append(ignored(it.want), ignored(it.live)...)
	o = edit(it.want, it.live, func(f pair) (value any, done bool) {
		switch {
		case f.live == nil:
			return f.want, true
		case slices.ContainsFunc(exempt, f.matches):
			value = f.live // leaving it out would delete it, if nobody else owns it
		case it.theirs(f):
			value = dropped{}
		default:
			return nil, false
		}
		if !contains(f.live, f.want) {
			left = append(left, f.String())
		}
		return value, true
	})
	strip(o)
	set(o.Object, ownerOf(it.want), "metadata", "labels", addons.Label)
	slices.Sort(left)
	return o, left
}

// contains reports whether live has all of want. It may have more fields, such as defaults.
func contains(live, want any) bool {
	same := true
	pair{want: want, live: live}.edit(func(f pair) (any, bool) {
		if same && f.isLeaf() && f.want != nil {
			same = reflect.DeepEqual(f.want, f.live)
		}
		return nil, !same
	})
	return same
}

func (f pair) isLeaf() bool {
	_, isMap := f.want.(map[string]any)
	_, isList := f.want.([]any)
	return !isMap && !isList
}

// theirs reports whether somebody has taken over a field that is not to be set back: the size of a claim that was
// enlarged, or a placeholder that a controller has filled in.
func (it *item) theirs(f pair) bool {
	switch kind := kindOf(it.Ref).String(); {
	case len(f.owners) == 0 || f.ownedBy(fieldManager):
		return false
	case kind == "PersistentVolumeClaim" && f.pointer == "/spec/resources/requests/storage":
		want, err := resource.ParseQuantity(fmt.Sprint(f.want))
		live, _ := resource.ParseQuantity(fmt.Sprint(f.live)) // the server has checked it
		return err == nil && live.Cmp(want) > 0
	case f.ownedBy("kubectl", "helm", "kubeadm"): // no controller
		return false
	case kind == "Secret" || kind == "ConfigMap":
		return f.want == "" && f.matches("/data/*")
	case ownerOf(it.live) == "": // the value may be that of the installation that is adopted
		return false
	default:
		hasPlaceholders := stageOf(it.Ref) == webhooks || stageOf(it.Ref) == definitions
		return hasPlaceholders && slices.ContainsFunc(filledIn, f.matches)
	}
}

// noteRepair records that a write has changed an item from before, unless its generation is still being applied.
func (p *pass) noteRepair(it *item, before *unstructured.Unstructured) {
	changesByItself := it.newCA || it.expires()
	expected := before != nil && changesByItself
	noted := slices.ContainsFunc(p.repairs, func(r addons.Repair) bool { return r.Ref == it.Ref })
	if p.inventory.Applied != p.Generation || expected || noted {
		return
	}
	r := addons.Repair{Ref: it.Ref}
	if before != nil && it.live != nil {
		after := map[string]any{}
		edit(it.want, it.live, func(f pair) (any, bool) { after[f.pointer] = f.live; return nil, false })
		edit(it.want, before, func(f pair) (any, bool) {
			if f.isLeaf() && !reflect.DeepEqual(f.live, after[f.pointer]) {
				r.Fields = append(r.Fields, f.String())
			}
			return nil, false
		})
		slices.Sort(r.Fields)
		r.Fields = r.Fields[:min(len(r.Fields), 3)]
	}
	p.repairs = append(p.repairs, r)
}

// withRepairs returns s with the repairs of a pass and the recent ones before it. An object that is repaired
// again and again counts as drifted.
func withRepairs(s addons.Status, earlier, repairs []addons.Repair, now time.Time) addons.Status {
	earlier = slices.DeleteFunc(slices.Clone(earlier), func(r addons.Repair) bool { return now.Sub(r.Last) > repairMemory })
	for _, r := range repairs {
		r.Times, r.Last = 1, now.UTC().Truncate(time.Second)
		if i := slices.IndexFunc(earlier, func(e addons.Repair) bool { return e.Ref == r.Ref }); i >= 0 {
			r.Times += earlier[i].Times
			earlier = slices.Delete(earlier, i, i+1)
		}
		s.Repairs = append(s.Repairs, r)
	}
	s.Repairs = listed(append(s.Repairs, earlier...))
	for _, r := range s.Repairs {
		if r.Times < fightRepairs {
			continue
		}
		s.Drifted = listed(append(s.Drifted, r.Ref))
		if s.Message == "" && len(r.Fields) == 0 {
			s.Message = fmt.Sprintf("something keeps changing or deleting %s: stop it, or choose --policy leave-alone", r.Ref)
		} else if s.Message == "" {
			s.Message = fmt.Sprintf("%s keeps drifting in %s: to allow that, list the field in its annotation %s", r.Ref, r.Fields[0], annotationIgnore)
		}
	}
	return s
}
