package helm

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

const (
	ours   = "meta.helm.sh/release-name: db, meta.helm.sh/release-namespace: shop"
	theirs = "meta.helm.sh/release-name: db, meta.helm.sh/release-namespace: other"
	keep   = "helm.sh/resource-policy: keep"
	early  = "helm.sh/hook: pre-upgrade"
	noRisk = "risks: []"
)

// object returns a line for a world.
func object(kind, name, annotations, rest string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: %s, metadata: {name: %s, annotations: {%s}}, %s}\n", kind, name, annotations, rest)
}

func claim(annotations string) string {
	return object("PersistentVolumeClaim", "data", annotations, "")
}

func secret(annotations, data string) string {
	return object("Secret", "login", annotations, "stringData: {"+data+"}")
}

func deployed(objects ...string) []string { return []string{"deployed " + strings.Join(objects, "")} }

func TestWhatHelmDeletes(t *testing.T) {
	const (
		lost    = "risks: [PersistentVolumeClaim data is deleted, with its data"
		cluster = "{apiVersion: a.io/v1, kind: Cluster, metadata: {name: pg}}\n"
		owned   = `{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: set, ownerReferences: [{apiVersion: a.io/v1, kind: Cluster, name: pg, uid: pg}]}}
{kind: PersistentVolumeClaim, metadata: {name: data, ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: set, uid: set}]}}`
	)
	set := func(replicas int, policy string) string {
		return object("StatefulSet", "db", "", fmt.Sprintf("spec: {replicas: %d, persistentVolumeClaimRetentionPolicy: {whenScaled: %s}}", replicas, policy))
	}
	list := "{kind: List, items: [" + strings.TrimSpace(claim(keep)) + "]}"
	cases{
		"a claim":                       {world{revisions: deployed(claim("")), live: claim(ours)}, []string{"delete PersistentVolumeClaim data", lost}},
		"no answer":                     {world{revisions: deployed(claim("")), unreadable: true}, []string{"exit 1", "!helm upgrade"}},
		"a claim that is gone":          {world{revisions: deployed(claim(""))}, []string{noRisk, "!delete"}},
		"kept in the chart alone":       {world{revisions: deployed(claim(keep)), live: claim(ours)}, []string{lost}},
		"kept in the cluster alone":     {world{revisions: deployed(claim("")), live: claim(keep)}, []string{"keep PersistentVolumeClaim data", noRisk}},
		"uninstall, kept in the chart":  {world{uninstall: true, revisions: deployed(claim(keep)), live: claim("")}, []string{"keep Pers", "!its data"}},
		"uninstall, kept in the object": {world{uninstall: true, revisions: deployed(claim("")), live: claim(keep)}, []string{lost, "helm uninstall"}},
		"uninstall, kept in a list":     {world{uninstall: true, revisions: deployed(list), live: claim(keep)}, []string{lost}},
		"an owner of claims": {
			world{revisions: deployed(cluster), live: cluster + owned},
			[]string{"risks: [Cluster pg is deleted, with the claims that it owns, such as PersistentVolumeClaim shop/data]"},
		},
		"fewer replicas":      {world{revisions: deployed(set(3, "Delete")), live: set(3, "Delete"), next: set(2, "Delete")}, []string{"deletes their claims"}},
		"their claims remain": {world{revisions: deployed(set(3, "Retain")), live: set(3, "Retain"), next: set(2, "Retain")}, []string{noRisk}},
		"a new owner": {
			world{revisions: deployed(cluster), live: strings.Replace(cluster, "pg", "pg, annotations: {"+theirs+"}", 1)},
			[]string{"exit 3", "belongs to release other/db try: kubectl annotate --overwrite cluster.a.io pg -n shop", "!helm upgrade"},
		},
		"uninstall, a new owner": {world{uninstall: true, revisions: deployed(claim("")), live: claim(theirs + ", " + keep)}, []string{"exit 3"}},
	}.run(t)
}

func TestWhatHelmOverwrites(t *testing.T) {
	const another = "risks: [Secret login gets another word; to keep"
	tea, pot := secret("", "word: tea, same: cup"), secret("", "word: pot, same: cup")
	empty := secret("", "word: ''")
	applied := secret("kubectl.kubernetes.io/last-applied-configuration: tea", "word: tea")
	loose := object("Secret", "login", "", `data: {none: null, wrapped: "dG\nVh\n"}, stringData: {unset: null}`)
	stored := object("Secret", "login", "", "data: {none: '', wrapped: dGVh, unset: ''}")
	shared := func(annotations, value string) string {
		return object("ConfigMap", "shared", annotations, "data: {a: "+value+"}")
	}
	const others = "[ConfigMap shared belongs to release other/db"
	sized := func(cpu string) string {
		return object("Pod", "db", "", "spec: {containers: [{name: db, cpu: '"+cpu+"'}]}")
	}
	cases{
		"a password from the values": {
			world{revisions: deployed(tea), live: tea, next: pot},
			[]string{"+  word: '*** (changed)'", noRisk, "!tea", "!dGVh", "!pot", "!same: '*** (changed)'"},
		},
		"a password that was changed by hand":    {world{revisions: deployed(tea), live: pot, next: tea}, []string{another}},
		"a password that an uninstall has kept":  {world{live: secret(ours+", "+keep, "word: tea"), next: pot}, []string{"update Secret login", another}},
		"a placeholder":                          {world{revisions: deployed(empty), live: tea, next: empty}, []string{"may empty its word again", noRisk}},
		"a placeholder that is new":              {world{revisions: deployed(pot), live: tea, next: empty}, []string{another}},
		"values that are stored in another form": {world{revisions: deployed(loose), live: stored, next: loose}, []string{noRisk}},
		"another release's object": {
			world{revisions: deployed(shared("", "x")), live: shared(theirs, "z"), next: shared("", "x")}, []string{"risks: " + others},
		},
		"which stays as it is": {
			world{revisions: deployed(shared("", "x")), live: shared(theirs, "x"), next: shared("", "x")}, []string{"remarks: " + others, noRisk},
		},
		"a take-over": {
			world{live: applied, next: secret("kubectl.kubernetes.io/last-applied-configuration: pot", "word: pot"), spec: Spec{TakeOver: true}},
			[]string{another, "--no-hooks", "!tea"},
		},
		"a take-over, and later hooks": {world{live: tea, next: secret(early, "word: pot"), spec: Spec{TakeOver: true}}, []string{"word at each upgrade"}},
		"a field that was changed by hand": {
			world{revisions: deployed(sized("1")), live: sized("2"), next: sized("1")},
			[]string{"Pod db was changed in the cluster, and helm may overwrite spec.containers.db.cpu]", noRisk},
		},
		"a quantity":              {world{revisions: deployed(sized("0.5")), live: sized("500m"), next: sized("1")}, []string{"remarks: []"}},
		"a namespace that exists": {world{next: tea}, []string{"helm install", "!--create-namespace", "!Namespace"}},
		"a new namespace":         {world{noNamespace: true, next: tea}, []string{"create Namespace shop", "kubectl create", "helm install", "!release-name"}},
		"the chart's namespace": {
			world{noNamespace: true, next: object("Namespace", "shop", "", "")},
			[]string{"kubectl create", `"meta.helm.sh/release-name":"db"`, "helm install"},
		},
	}.run(t)
}

func TestWhatHooksReplace(t *testing.T) {
	job := object("Job", "migrate", early, "")
	upgrade := func(live, next string) world { return world{revisions: deployed(), live: live, next: next} }
	tea, pot := secret(early, "word: tea, old: cup"), secret(early, "word: pot")
	cases{
		"a password from the values": {world{revisions: deployed(tea), live: tea, next: pot}, []string{"recreate Secret login", noRisk}},
		"a generated password": {
			world{revisions: deployed(tea), live: tea, next: pot, again: secret(early, "word: mug")}, []string{"risks: [Secret login gets another word"},
		},
		"a password that was changed by hand": {
			world{revisions: deployed(pot), live: tea, next: pot}, []string{"risks: [Secret login gets another word", "loses old"},
		},

		"a claim":            {upgrade(claim(early), claim(early)), []string{"recreate PersistentVolumeClaim data a hook", "is deleted, with its data"}},
		"a password":         {upgrade(secret(early, "word: tea"), secret(early, "word: pot")), []string{"risks: [Secret login gets another word", "!tea"}},
		"a controller's key": {upgrade(secret(early, "key: tea"), secret(early, "")), []string{"risks: [Secret login loses key]"}},
		"the same password":  {upgrade(secret(early, "word: tea"), secret(early, "word: tea")), []string{"recreate Secret login", noRisk}},
		"its last Job":       {upgrade(job, job), []string{"recreate Job migrate", "run the hook Job migrate", noRisk}},
		"a stranger's Job": {
			upgrade(object("Job", "migrate", "", ""), job), []string{"risks: [a hook replaces Job migrate, which the release has not made]"},
		},
		"another event": {upgrade(claim(""), claim("helm.sh/hook: pre-install")), []string{noRisk, "!recreate"}},
		"an installation": {
			world{next: object("Namespace", "shop", "helm.sh/hook: pre-install", "")}, []string{"risks: [Namespace shop is deleted, with its data"},
		},
		"an uninstall": {world{uninstall: true, revisions: deployed(claim("helm.sh/hook: post-delete")), live: claim("")}, []string{"with its data"}},
	}.run(t)
}

func TestWhatAFailureHasLeft(t *testing.T) {
	service := func(annotations string) string { return object("Service", "console", annotations, "") }
	pod := func(env string) string { return object("Pod", "db", "", "env: [{name: A}"+env+"]") }
	added := []string{"deployed ", "failed " + service(""), "failed "}
	changed := []string{"deployed " + pod(""), "failed " + pod(", {name: B}")}
	const deletion = `kubectl delete {"apiVersion": "v1", "kind": "Service"`
	cases{
		"an object":         {world{revisions: added, live: service(ours)}, []string{"delete Service console left", noRisk, "--history-max=0", deletion}},
		"a claim":           {world{revisions: []string{"deployed ", "failed " + claim("")}, live: claim(ours)}, []string{"is deleted, with its data"}},
		"still wanted":      {world{revisions: added, live: service(ours), next: service("")}, []string{"!delete"}},
		"a stranger's":      {world{revisions: added, live: service("")}, []string{"!delete"}},
		"another release's": {world{revisions: added, live: service(theirs)}, []string{"!delete"}},
		"kept":              {world{revisions: added, live: service(ours + ", " + keep)}, []string{"!delete"}},
		"a second failure":  {world{revisions: added, live: service(ours), fails: "no"}, []string{"exit 1", "!kubectl delete"}},
		"taken meanwhile":   {world{revisions: added, live: service(ours), later: service(theirs)}, []string{"helm upgrade", "exit 0", "!kubectl delete"}},
		"now a hook": {
			world{revisions: added, live: service(ours), next: service(early), later: service(early)}, []string{"helm upgrade", "exit 0", "!kubectl delete"},
		},
		"wanted, but without a needless namespace": {
			world{
				revisions: []string{"deployed ", "failed " + object("PersistentVolume", "v, namespace: other", "", "")},
				live:      object("PersistentVolume", "v", ours, ""), next: object("PersistentVolume", "v", "", ""),
			},
			[]string{"exit 0", "!delete"},
		},
		"interrupted after helm": {
			world{revisions: []string{"superseded ", "failed " + service(""), "deployed "}, live: service(ours), spec: Spec{digest: "old"}},
			[]string{"has left Service console behind; to delete it: kubectl delete service console -n shop", "!helm upgrade"},
		},
		"an uninstall": {
			world{uninstall: true, revisions: []string{"deployed " + service(""), "failed "}, live: service(ours)}, []string{deletion, "helm uninstall"},
		},
		"which keeps its records for another try": {
			world{uninstall: true, revisions: added, live: service(ours), undeletable: true}, []string{"exit 1", "!helm uninstall"},
		},
		"a field": {
			world{revisions: changed, live: pod(", {name: B}, {name: C}"), next: pod("")},
			[]string{"undoes a failed revision", "-- name: B", "kubectl replace", `"env":[{"name":"A"},{"name":"C"}]`, "helm upgrade"},
		},
		"with server-side apply": {
			world{revisions: changed, live: pod(", {name: B}"), next: pod(""), serverSide: true}, []string{"-- name: B", "!kubectl replace"},
		},
		"which Helm 3 lacks": {
			world{revisions: changed, live: pod(", {name: B}"), next: pod(""), serverSide: true, helm3: true}, []string{"kubectl replace"},
		},
		"a field that never came": {world{revisions: changed, live: pod(""), next: pod("")}, []string{"!undoes", "!kubectl replace"}},
	}.run(t)
}

func TestOnlyAFailedRevisionsChangesAreUndone(t *testing.T) {
	for _, c := range [][5]string{ // live, failed, good, next, and the result
		{"{a: 2}", "{a: 2}", "{a: 1}", "{a: 1}", "{a: 1}"},
		{"{a: 2}", "{a: 2}", "{a: 1}", "{a: 3}", "{a: 2}"}, // helm's business
		{"{a: 5}", "{a: 2}", "{a: 1}", "{a: 1}", "{a: 5}"}, // an autoscaler's
		{"{b: 1}", "{}", "{a: 1}", "{a: 1}", "{a: 1, b: 1}"},
		{"{a: 5}", "{a: 0}", "{a: 1}", "{a: 1}", "{a: 5}"},
		{"{args: [x, z]}", "{args: [x, z]}", "{args: [x]}", "{args: [x]}", "{args: [x]}"},
		{"{b: 1, probe: {port: 1, default: 3}}", "{probe: {port: 1}}", "{}", "{}", "{b: 1}"},
		{"{labels: {a: x, theirs: z}}", "{labels: {a: x}}", "{}", "{}", "{labels: {theirs: z}}"},
		{"{data: {a: x, theirs: z}}", "{data: {a: x}}", "{}", "{}", "{data: {theirs: z}}"},
		{"{c: [{name: b, default: 1}]}", "{c: [{name: b}]}", "{c: [{name: a}]}", "{c: [{name: a}]}", "{c: [{name: a}]}"},
		{"{b: 1, cpu: 500m}", "{cpu: 0.5}", "{}", "{}", "{b: 1}"},
	} {
		v := lines(t, strings.Join(c[:], "\n"))
		if got := undone("", v[0], v[1], v[2], v[3]); fmt.Sprint(got) != fmt.Sprint(v[4]) {
			t.Errorf("%q: %v", c, got)
		}
	}
}

func TestNoReleaseStartsEmptyBesideItsData(t *testing.T) {
	volume := func(namespace, claim, uid string) string {
		return object("PersistentVolume", "v", "pv.kubernetes.io/provisioned-by: hactl.dev/keep-deleted",
			fmt.Sprintf("spec: {persistentVolumeReclaimPolicy: Delete, claimRef: {namespace: %s, name: %s, uid: '%s'}}", namespace, claim, uid))
	}
	kept, set := volume("shop", "data", "1"), object("StatefulSet", "db", "", "spec: {volumeClaimTemplates: [{metadata: {name: data}}]}")
	installs := []string{"helm install", "exit 0"}
	cases{
		"its namespace":       {world{noNamespace: true, live: kept}, []string{"exit 3", "hactl undelete namespace/shop,", "!kubectl"}},
		"its claim":           {world{revisions: deployed(claim("")), next: claim(""), live: kept}, []string{"exit 3", "hactl undelete -n shop pvc/data,"}},
		"a StatefulSet's":     {world{next: set, live: volume("shop", "data-db-0", "1")}, []string{"exit 3", "pvc/data-db-0"}},
		"a later replica's":   {world{next: set, live: volume("shop", "data-db-12", "1")}, []string{"exit 3", "pvc/data-db-12"}},
		"another set's":       {world{next: set, live: volume("shop", "data-db-1-0", "1")}, installs},
		"a hook's":            {world{next: claim("helm.sh/hook: pre-install"), live: kept}, []string{"exit 3", "pvc/data,"}},
		"which helm deletes":  {world{next: claim("helm.sh/hook: pre-install, helm.sh/hook-delete-policy: hook-succeeded"), live: kept}, installs},
		"that claim exists":   {world{next: set, live: volume("shop", "data-db-0", "1") + object("PersistentVolumeClaim", "data-db-0", "", "")}, installs},
		"another namespace's": {world{noNamespace: true, next: claim(""), live: volume("other", "data", "1")}, installs},
		"a reserved volume":   {world{next: claim(""), live: volume("shop", "data", "")}, installs},
		"during an undelete": {
			world{noNamespace: true, next: claim(""), live: volume("shop", "data", "") + object("Namespace", "shop", "hactl.dev/undeleting: x", "")},
			[]string{"exit 3", "try: hactl undelete namespace/shop"},
		},
		"up to date": {world{revisions: deployed(claim("")), live: kept, spec: Spec{digest: "old"}}, []string{"flaws: [", "hactl undelete", "!--recreate"}},
	}.run(t)
}

func TestAMissingObjectIsNamed(t *testing.T) {
	web, job := object("Deployment", "web", "", ""), object("Job", "once", "", "spec: {ttlSecondsAfterFinished: 0}")
	upToDate := func(live string, recreate bool) world {
		return world{revisions: deployed(web, job), next: web, live: live, spec: Spec{digest: "old", Recreate: recreate}}
	}
	cases{
		"missing":           {upToDate("", false), []string{"lacks Deployment web; to create what is missing, apply with --recreate entry]", "!helm upgrade"}},
		"repaired":          {upToDate("", true), []string{"create Deployment web", "helm upgrade"}},
		"nothing to repair": {upToDate(web, true), []string{"flaws: []", "!helm upgrade"}},
		"a generated password": {
			world{revisions: deployed(secret("", "word: tea")), next: secret("", "word: pot"), spec: Spec{digest: "old", Recreate: true}},
			[]string{"risks: [Secret login gets another word"},
		},
	}.run(t)
}

func TestAChartsCRDs(t *testing.T) {
	crd := func(annotations, fields string) string {
		return object(crdKind, "routes", annotations, "spec: {group: example.com, names: {kind: Route}, "+
			"versions: [{name: v1, schema: {openAPIV3Schema: {properties: {"+fields+"}}}}]}")
	}
	const host, route = "host: {type: string}", "{apiVersion: example.com/v1, kind: Route, metadata: {name: a}, host: a}"
	older, newer, update := crd("", ""), crd("", host), Spec{CRDs: "update"}
	const outdated = "[CustomResourceDefinition routes is older than the chart's, and lacks v1.host: "
	cases{
		"missing":           {world{crds: newer}, []string{"create CustomResourceDefinition routes", "kubectl create", "kubectl wait", "--skip-crds"}},
		"skipped":           {world{crds: newer, spec: Spec{CRDs: "skip"}}, []string{"--skip-crds", "!routes"}},
		"newer":             {world{crds: older, live: newer}, []string{"--skip-crds", "!routes"}},
		"older":             {world{crds: newer, live: older}, []string{"remarks: " + outdated + "set crds: update in addons.entry", noRisk}},
		"older, and in use": {world{crds: newer, live: older, next: route, fails: "no"}, []string{"risks: " + outdated, "try:", "set crds: update"}},
		"older, and enough": {world{crds: newer, live: older, next: strings.Replace(route, ", host: a", "", 1)}, []string{"remarks: " + outdated, noRisk}},
		"older, up to date": {world{crds: newer, live: older, revisions: deployed(), spec: Spec{digest: "old"}}, []string{"note: " + outdated[1:]}},
		"updated": {
			world{crds: newer, live: older, spec: update}, []string{"update CustomResourceDefinition routes  lossy: false", "kubectl apply"},
		},
		"updated already":     {world{crds: newer, live: newer, spec: update}, []string{"!routes"}},
		"updated to an older": {world{crds: older, live: newer, spec: update}, []string{"its objects lose v1.host lossy: true"}},
		"another's":           {world{crds: newer, live: crd(theirs, ""), spec: update}, []string{outdated + "update release other/db", "!lossy"}},
		"no answer": {
			world{crds: newer, unreadable: true, revisions: deployed(), spec: Spec{digest: "old"}}, []string{"not checked", "exit 0", "!create"},
		},
		"an older template": {
			world{revisions: deployed(newer), live: newer + route, next: older}, []string{"risks: [the objects of", "routes lose v1.host]"},
		},
		"an older hook": {world{revisions: deployed(), live: crd(early, host) + route, next: crd(early, "")}, []string{"routes lose v1.host]"}},
		"a field that nothing sets": {
			world{revisions: deployed(newer), live: newer + strings.Replace(route, ", host: a", "", 1), next: older}, []string{noRisk},
		},
		"deleted": {
			world{crds: newer, revisions: deployed(), spec: Spec{digest: "old"}},
			[]string{"lacks CustomResourceDefinition routes;", "!create Custom", "!kubectl"},
		},
		"deleted, and repaired": {world{crds: newer, revisions: deployed(), spec: Spec{digest: "old", Recreate: true}}, []string{"kubectl create"}},
		"updated beside its versions": {
			world{crds: crd("a: new", host), live: strings.Replace(newer, "Route", "Route, shortNames: [rt]", 1), spec: update},
			[]string{"+    a: new", "-    - rt", "kubectl apply"},
		},
		"a generator's status": {
			world{crds: strings.Replace(newer, "spec:", "status: {a: ''}, spec:", 1),
				live: strings.Replace(newer, "spec:", "status: {a: b}, spec:", 1), spec: update},
			[]string{"!routes"},
		},
		"updated before a dry run": {
			world{crds: newer, live: older, spec: update, fails: "no matches for kind"}, []string{"risks: [the CRDs are updated first"},
		},
	}.run(t)
}

func TestWhichFieldsOfASchemaAnObjectSets(t *testing.T) {
	o := lines(t, "{spec: {rules: [{a: 1}, {b: false}], byName: {x: {c: 1}}, items: {d: 1}}}")[0]
	for path, want := range map[string]bool{
		"spec": true, "spec.rules.items.b": true, "spec.byName.additionalProperties.c": true, "spec.items.d": true,
		"status": false, "spec.rules.items.c": false, "spec.byName.additionalProperties.a": false,
	} {
		if sets(o, strings.Split(path, ".")) != want {
			t.Errorf("%s: want %v", path, want)
		}
	}
}

func TestARollbackByAnotherHelmIsAsMade(t *testing.T) {
	c := Client{Kubectl: func(_ context.Context, _ []byte, args ...string) ([]byte, error) {
		w := world{revisions: []string{"superseded ", "superseded " + claim(""), "deployed "}, serverSide: strings.HasSuffix(args[2], "v1")}
		return w.get(t, args), nil
	}}
	for origin, want := range map[int]bool{1: true, 2: false} {
		if c.isAsMade(t.Context(), ID{"shop", "db"}, history{last: 3, origin: origin}) != want {
			t.Errorf("revision %d: want %v", origin, want)
		}
	}
}

func TestAFailureNamesTheWayOn(t *testing.T) {
	const timeout, conflict = "context deadline exceeded", `Apply failed with 1 conflict: conflict with "kubectl" using apps/v1: .spec.replicas`
	job := object("Job", "migrate", "helm.sh/hook: post-install", "")
	cases{
		"the wait": {
			world{next: job, fails: timeout}, []string{"--wait", "exit 6", "set wait: false in addons.entry, because the hook Job migrate has not run"},
		},
		"a warning with a password": {
			world{fails: "warning: cannot overwrite table with non table for auth (map[word:tea\npot])\nError: a is immutable (b)"},
			[]string{"for auth\nError: a is immutable (b)", "!tea", "!pot"},
		},
		"a hook":      {world{next: job, fails: "failed post-install: " + timeout}, []string{"exit 6", "!wait: false"}},
		"no wait":     {world{next: job, spec: Spec{NoWait: true}}, []string{"helm install", "!--wait"}},
		"a conflict":  {world{revisions: deployed(), fails: conflict}, []string{"exit 1", "--take-over entry\n"}},
		"a take-over": {world{revisions: deployed(), fails: conflict, spec: Spec{TakeOver: true}}, []string{"exit 0"}},
	}.run(t)
}
