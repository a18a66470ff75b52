package helm

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

// world is the release shop/db, its cluster, and a helm that only prints what it is given. Objects are YAML, one on each line.
type world struct {
	revisions []string // each is its status, a space, and its objects
	next      string   // what the chart renders; those with a hook's annotation are hooks
	again     string   // what it renders the second time; empty: the same
	crds      string
	live      string // besides the namespace; each gets its name as its UID
	later     string // what is live once helm has worked; empty: the same
	spec      Spec

	noNamespace, uninstall, serverSide, unreadable bool
	helm3, undeletable                             bool
	fails                                          string // helm's error, unless it patches as Helm 3 does
}

const fakeHelm = `#!/bin/sh
cd "${0%/*}"
case "$*" in
version*) cat version ;;
template*) cat crds ;;
*--dry-run*) if grep -q 'no matches' fails; then cat fails >&2; exit 1; fi; cat next; cp again next ;;
*) echo "helm $*" >>log; case "$*" in *--server-side=false*) ;; *) if [ -s fails ]; then cat fails >&2; exit 1; fi ;; esac ;;
esac
`

func lines(t *testing.T, objects string) []map[string]any {
	return must.Get(documents([]byte(strings.ReplaceAll(objects, "\n", "\n---\n"))))(t)
}

func (w world) release(t *testing.T, objects string) string {
	r := revision{}
	if w.serverSide {
		r.ApplyMethod = "ssa"
	}
	for _, doc := range lines(t, objects) {
		text, at := string(must.Get(json.Marshal(doc))(t)), leaves(doc)
		if events, ok := at[".metadata.annotations.helm.sh/hook"].(string); ok {
			r.Hooks = append(r.Hooks, hook{
				Kind: fmt.Sprint(doc["kind"]), Name: fmt.Sprint(at[".metadata.name"]), Manifest: text, Events: strings.Fields(events),
			})
		} else {
			r.Manifest += "---\n" + text + "\n"
		}
	}
	return string(must.Get(json.Marshal(r))(t))
}

func (w world) get(t *testing.T, args []string) (out []byte) {
	switch args[1] {
	case "configmaps":
		return []byte("configmap/hactl-helm.shop.db")
	case "secret":
		number := must.Get(strconv.Atoi(strings.TrimPrefix(args[2], "sh.helm.release.v1.db.v")))(t)
		_, objects, _ := strings.Cut(w.revisions[number-1], " ")
		var record bytes.Buffer
		zipped := gzip.NewWriter(&record)
		zipped.Write([]byte(w.release(t, objects)))
		zipped.Close()
		return base64.StdEncoding.AppendEncode(nil, base64.StdEncoding.AppendEncode(nil, record.Bytes()))
	case "secrets":
		for i, r := range w.revisions {
			out = fmt.Appendf(out, "db %s=old,%s=%d,version=%[3]d,status=%s\n", digestLabel, revisionLabel, i+1, strings.Fields(r)[0])
		}
		return out
	}
	items := lines(t, w.live)
	if !w.noNamespace {
		items = append(items, lines(t, "{kind: Namespace, metadata: {name: shop}}")...)
	}
	for _, item := range items {
		metadata := item["metadata"].(map[string]any)
		metadata["uid"] = metadata["name"]
		if !slices.Contains([]any{"Namespace", crdKind, "PersistentVolume"}, item["kind"]) && metadata["namespace"] == nil {
			metadata["namespace"] = "shop"
		}
	}
	items = slices.DeleteFunc(items, func(o map[string]any) bool {
		return args[2] != "--filename=-" && args[2] != strings.ToLower(fmt.Sprint(o["kind"], "s"))
	})
	return must.Get(json.Marshal(map[string]any{"kind": "List", "items": append([]map[string]any{}, items...)}))(t)
}

// run plans and carries out a change, and returns a line for all that is said and done.
func (w world) run(t *testing.T) string {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	files := map[string]string{"helm": fakeHelm, "next": w.release(t, w.next), "crds": w.crds, "fails": w.fails, "log": ""}
	files["version"] = map[bool]string{true: "v3.19.0", false: "v4.2.0"}[w.helm3]
	files["again"] = w.release(t, cmp.Or(w.again, w.next))
	for name, text := range files {
		must.Do(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700))
	}
	log := must.Get(os.OpenFile(filepath.Join(dir, "log"), os.O_APPEND|os.O_WRONLY, 0))(t)
	defer log.Close()
	say := func(words ...any) { fmt.Fprintln(log, words...) }
	c := Client{
		UsersKubeconfig: "prod.yaml", Warn: func(text string) { say("note:", text) },
		Kubeconfig: func() (string, error) { return filepath.Join(dir, "kubeconfig"), nil },
		Kubectl: func(_ context.Context, stdin []byte, args ...string) ([]byte, error) {
			if w.unreadable && !strings.HasPrefix(args[1], "secret") && args[1] != "configmaps" {
				return nil, errors.New("timeout")
			}
			if bytes.Contains(must.Get(os.ReadFile(log.Name()))(t), []byte("\nhelm ")) {
				w.live = cmp.Or(w.later, w.live)
			}
			if args[0] == "get" {
				return w.get(t, args), nil
			}
			if args[0] == "delete" && w.undeletable {
				return nil, errors.New("forbidden")
			}
			say("kubectl", args[0], string(stdin))
			return nil, nil
		},
	}
	s := w.spec
	s.ID, s.Entry, s.digest, s.onlyCRDs = ID{"shop", "db"}, "entry", cmp.Or(s.digest, "new"), w.crds
	var found Findings
	var err error
	if w.uninstall {
		found.Plan, err = c.PlanUninstall(t.Context(), s.ID)
	} else if found, err = c.PlanUpgrade(t.Context(), &s); err == nil {
		for _, change := range found.CRDs.Changes {
			say(change.Action, change.Ref, change.Reason, "lossy:", found.CRDs.Lossy, "\n"+change.Diff)
		}
		say("flaws:", found.Flaws)
		err = c.WriteCRDs(t.Context(), found.CRDs)
	}
	if p := found.Plan; err == nil && p != nil {
		for _, change := range p.Changes {
			say(change.Action, change.Ref, change.Reason, "\n"+change.Diff)
		}
		say("remarks:", p.Remarks)
		say("risks:", p.Release.Risks)
		err = c.Do(t.Context(), p)
	}
	say("exit", exitcode.Of(err), err, "try:", exitcode.HintOf(err))
	return string(must.Get(os.ReadFile(log.Name()))(t))
}

// cases have a world, and texts that must be in its log, in their order. One that begins with ! must be nowhere.
type cases map[string]struct {
	world
	want []string
}

func (all cases) run(t *testing.T) {
	for name, c := range all {
		t.Run(name, func(t *testing.T) {
			log := c.run(t)
			rest := log
			for _, want := range c.want {
				var ok bool
				if text, isNot := strings.CutPrefix(want, "!"); isNot {
					ok = !strings.Contains(log, text)
				} else {
					_, rest, ok = strings.Cut(rest, want)
				}
				if !ok {
					t.Fatalf("want %q of:\n%s", want, log)
				}
			}
		})
	}
}
