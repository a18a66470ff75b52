package helm

import (
	"testing"

	"github.com/hactl/hactl/test/mutant"
)

func mutate(file, right, wrong, test string) mutant.Mutant {
	return mutant.New("desk/helm/"+file, right, wrong, "desk/helm", test)
}

var mutants = mutant.Set{
	"an uninstall heeds the cluster":    mutate("review.go", "isKept = r.current.spared[ref] != nil", "", "TestWhatHelmDeletes"),
	"only claims hold data":             mutate("review.go", `else if claim != ""`, "else if false", "TestWhatHelmDeletes"),
	"a new owner does not matter":       mutate("review.go", `case owner != "":`, "case false:", "TestWhatHelmDeletes"),
	"scaling down loses nothing":        mutate("review.go", "if dropsClaims(live, wanted)", "if false", "TestWhatHelmDeletes"),
	"a password in use is known":        mutate("review.go", "secretData(o)[key] == secretData(live)[key]", "true", "TestWhatHelmOverwrites"),
	"helm creates the namespace":        mutate("plan.go", `"--replace", `, `"--replace", "--create-namespace", `, "TestWhatHelmOverwrites"),
	"hooks replace nothing":             mutate("hooks.go", "p.checkLoss(r, ref)", "", "TestWhatHooksReplace"),
	"a stranger's object is a leftover": mutate("failed.go", "ownerOf(live) == id && ", "", "TestWhatAFailureHasLeft"),
	"a leftover is not read again":      mutate("failed.go", "!isDisposable(o, p.id)", "false", "TestWhatAFailureHasLeft"),
	"a hook generates no password":      mutate("hooks.go", "!slices.ContainsFunc(r.again.Hooks, isSame)", "isSame(hook{})", "TestWhatHooksReplace"),
	"others' changes are undone":        mutate("fields.go", " && covers(live, failed)", "", "TestOnlyAFailedRevisionsChangesAreUndone"),
	"kept data holds up nothing":        mutate("plan.go", "err = c.awaitUndelete(ctx, s.ID, r)", "", "TestNoReleaseStartsEmptyBesideItsData"),
	"no object sets a field":            mutate("crds.go", "setsAny(all[o], fields)", "false", "TestAChartsCRDs"),
	"helm writes the CRDs":              mutate("plan.go", `, "--skip-crds"`, "", "TestAChartsCRDs"),
	"another's CRD is updated":          mutate("crds.go", ` && owner == ""`, "", "TestAChartsCRDs"),
	"CRDs precede the question": mutant.New("desk/apply/releases.go", "p != nil && len(p.Release.Risks) > 0", "false",
		"desk/apply", "TestTheReleasesQuestionPrecedesItsCRDs"),
}

// TestMutantsAreCaught, with the tag faults, builds and runs them.
func TestMutantsFitTheSource(t *testing.T) { mutants.Fit(t) }
