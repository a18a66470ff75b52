package addons

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/etcdtest"
)

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

func object(kind, name string, data any) *unstructured.Unstructured {
	return &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": kind, "metadata": map[string]any{"name": name}, "data": data}}
}

func list(objects ...*unstructured.Unstructured) []*unstructured.Unstructured { return objects }

// noise returns text that compresses to n bytes, or a little more.
func noise(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b)
	return base64.StdEncoding.EncodeToString(b)
}

type fixture struct {
	*testing.T
	*Store
}

func (f fixture) is(err, want error) {
	f.Helper()
	if !errors.Is(err, want) {
		f.Fatalf("%v, want %v", err, want)
	}
}

func (f fixture) put(name string, objects []*unstructured.Unstructured, change func(*Spec) error) Record {
	f.Helper()
	r, err := f.Update(f.Context(), name, objects, change)
	f.is(err, nil)
	return r
}

func (f fixture) raw(key, value string) int64 {
	f.Helper()
	resp, err := f.client.Put(f.Context(), key, value)
	f.is(err, nil)
	return resp.Header.Revision
}

func (f fixture) get(name string) Addon {
	f.Helper()
	a, err := f.Get(f.Context(), name)
	f.is(err, nil)
	return a
}

func TestStore(t *testing.T) {
	client := etcdtest.Shared(t).Client()
	for name, run := range map[string]func(fixture){
		"generations": generations, "disarm": disarm, "the largest add-on": largest, "count": count, "Secrets": encrypted, "newer and damaged": newerAndDamaged, "fence": fence,
		"a new gossip key": resealed,
	} {
		t.Run(name, func(t *testing.T) {
			s, err := NewStore(client, bytes.Repeat([]byte{1}, 32))
			f := fixture{t, s}
			f.is(err, nil)
			_, err = client.Delete(t.Context(), layout.KeyAddons, clientv3.WithPrefix())
			f.is(err, nil)
			run(f)
		})
	}
}

func generations(f fixture) {
	objects := list(object("ConfigMap", "a", int64(1<<60+1)))
	_, err := f.Update(f.Context(), "x", nil, nil)
	f.is(err, ErrNotFound)
	first := f.put("x", objects, nil)
	if again := f.put("x", objects, nil); first.Generation != 1 || !again.Same(first) || f.get("x").Status.State != Pending {
		f.Errorf("first %+v, again %+v", first, again)
	}
	second := f.put("x", nil, func(s *Spec) error { s.Prune, s.Policy = PruneAll, CreateOnce; return nil })
	if got, err := f.Objects(f.Context(), second); err != nil || !reflect.DeepEqual(got, objects) {
		f.Errorf("%v, %v", got, err)
	}
	_, err = f.Objects(f.Context(), first)
	f.is(err, ErrChanged)
	if third := f.put("x", objects, nil); third.Generation != 3 || third.Prune != PruneSafe || third.Policy != CreateOnce {
		f.Errorf("the policy must last, and a request to delete data must not: %+v", third)
	}
	_, err = f.While("guard", f.raw("guard", "")-1).Update(f.Context(), "y", objects, nil)
	f.is(err, ErrChanged)
}

// The records are as an earlier hactl has stored them.
func disarm(f fixture) {
	for name, state := range map[string]State{"done": Ready, "off": Disabled, "busy": Removing} {
		f.raw(keyWanted+name, `{"enabled":true,"policy":"managed","prune":"all","adopt":true,"recreate":true,"generation":3,"format":1}`)
		f.raw(keyStatus+name, `{"generation":3,"state":"`+string(state)+`"}`)
	}
	before := f.get("done")
	f.is(f.Disarm(f.Context()), nil)
	if done := f.get("done"); done.Spec != (Spec{Enabled: true, Policy: Managed}) || done.Status.State != Ready || f.get("off").Armed() || !f.get("busy").Armed() {
		f.Errorf("done %+v, off %+v, busy %+v", done, f.get("off"), f.get("busy"))
	}
	_, err := f.Amend(f.Context(), before.Record, before.Spec)
	f.is(err, ErrChanged)
}

// Encryption adds a third, and it must still fit into one request.
func largest(f fixture) {
	f.put("x", list(object("Secret", "a", noise(MaxCompressed*98/100))), nil)
	f.put("y", list(object("CustomResourceDefinition", "a", strings.Repeat(noise(50<<10), 100))), nil)
}

func count(f fixture) {
	var writers sync.WaitGroup
	for w := range 4 {
		writers.Go(func() {
			for i := range MaxAddons/4 + 1 {
				if _, err := f.Update(f.Context(), fmt.Sprintf("a%d-%d", w, i), list(object("ConfigMap", "a", "")), nil); err != nil && !errors.Is(err, ErrInvalid) {
					f.Error(err)
				}
			}
		})
	}
	writers.Wait()
	if all, err := f.List(f.Context()); len(all) != MaxAddons {
		f.Errorf("%d add-ons, %v", len(all), err)
	}
}

func encrypted(f fixture) {
	objects := list(object("Secret", "a", "hunter2"))
	r := f.put("x", objects, nil)
	other, err := NewStore(f.client, bytes.Repeat([]byte{2}, 32))
	f.is(err, nil)
	_, err = other.Objects(f.Context(), r)
	f.is(err, ErrUnreadable)
	r, err = other.Update(f.Context(), "x", objects, nil)
	f.is(err, nil)
	_, err = other.Objects(f.Context(), r)
	f.is(err, nil)
}

func newerAndDamaged(f fixture) {
	objects := list(object("ConfigMap", "a", ""))
	f.raw(keyWanted+"new", `{"format": 3, "hactl": "v9.0.0", "policy": 7}`)
	_, err := f.Update(f.Context(), "new", objects, nil)
	f.is(err, ErrNewer)
	f.is(f.get("new").Err, ErrNewer)

	f.raw(keyWanted+"bad", `{}`)
	f.is(f.get("bad").Err, ErrUnreadable)
	f.put("bad", nil, func(s *Spec) error { s.Removed = true; return nil })
	f.is(f.get("bad").Err, nil)

	r := f.put("x", objects, nil)
	f.raw(keyObjects+"x", "")
	_, err = f.Objects(f.Context(), r)
	f.is(err, ErrUnreadable)
	_, err = f.Objects(f.Context(), f.put("x", objects, nil))
	f.is(err, nil)
}

func fence(f fixture) {
	r := f.put("x", list(object("ConfigMap", "a", "")), nil)
	old, ready := f.Fenced(f.raw(keyTerm, ""), r), Status{Generation: r.Generation, State: Ready}
	f.is(old.SetStatus(f.Context(), ready), nil)
	next := f.Fenced(f.raw(keyTerm, ""), r)
	f.is(old.SetStatus(f.Context(), Status{Generation: r.Generation, State: Failed}), ErrFenced)
	f.is(old.SetInventory(f.Context(), Inventory{Applied: 1}), ErrFenced)
	f.is(old.Delete(f.Context()), ErrFenced)
	if inv, err := f.Inventory(f.Context(), "x"); err != nil || inv.Applied != 0 || f.get("x").Status.State != Ready {
		f.Errorf("the old applier has written: %+v, %+v, %v", f.get("x"), inv, err)
	}
	f.put("x", list(object("ConfigMap", "b", "")), nil)
	f.is(next.Delete(f.Context()), ErrChanged)
	if s := f.get("x").Status; s.State != Pending {
		f.Errorf("the status of an earlier generation counts: %+v", s)
	}
}

func TestCheck(t *testing.T) {
	var many []*unstructured.Unstructured
	for i := range MaxObjects + 1 {
		many = append(many, object("ConfigMap", fmt.Sprint(i), ""))
	}
	for want, objects := range map[string][]*unstructured.Unstructured{
		"no objects":        {},
		"1001 objects":      many,
		"ConfigMap a twice": list(object("ConfigMap", "a", ""), object("ConfigMap", "a", "")),
		"lacks":             list(object("ConfigMap", "", "")),
		"as JSON":           list(object("ConfigMap", "a", strings.Repeat("a", MaxBytes))),
		"when compressed":   list(object("ConfigMap", "a", noise(MaxCompressed))),
	} {
		if err := Check(objects); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func resealed(f fixture) {
	secret := list(object("Secret", "login", map[string]any{"word": "c2VjcmV0"}))
	sealed, open := f.put("sealed", secret, nil), f.put("open", list(object("ConfigMap", "c", nil)), nil)
	next, err := NewStore(f.client, append(bytes.Repeat([]byte{2}, 32), f.keys[0]...))
	f.is(err, nil)
	f.is(next.Reseal(f.Context()), nil)
	next, err = NewStore(f.client, next.keys[0]) // an older release reads only the first key
	f.is(err, nil)
	for _, r := range []Record{sealed, open} {
		now := f.get(r.Name).Record
		if _, err := next.Objects(f.Context(), now); err != nil || now.Generation != r.Generation {
			f.Errorf("%s has generation %d: %v", r.Name, now.Generation, err)
		}
	}
	_, err = f.Objects(f.Context(), f.get("sealed").Record)
	f.is(err, ErrUnreadable)
}
