package applier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hactl/hactl/internal/addons"
)

// etcdTimeout limits each request to etcd.
const etcdTimeout = 10 * time.Second

// pass applies one generation of an add-on once.
type pass struct {
	addons.Record
	store    *addons.Store
	token    int64 // of the lease
	last     addons.Status
	previews bool // it only shows what the flags would do
	kube     client.Client
	rules    rules
	verified map[addons.Ref]string // the resourceVersion at which an object was last found to match its manifest

	inventory addons.Inventory                                // as etcd has it
	claims    claims                                          // nil: not read yet
	defines   map[schema.GroupKind]*unstructured.Unstructured // the add-on's CRDs
	owned     map[string]map[types.UID]loss                   // by namespace and owner; read when needed
	held      []*corev1.ObjectReference                       // nil: not read yet

	repairs       []addons.Repair
	drifted, kept []addons.Ref
	leaving       []addons.Ref // they are being deleted, or wait for their heir
}

// rules are the decisions that safety depends on. Tests replace them by mutants.
type rules struct {
	decide    func(addons.Record, *unstructured.Unstructured, claims) verdict
	toRecord  func([]*item) []addons.Ref // before anything is applied
	mayApply  func([]*item) bool
	mayPrune  func([]*item) bool
	unusable  func(error) bool // whether a pass ends at this error from reading the objects
	leaseHeld func(Lease) bool

	shown         func(consent []types.UID, uid types.UID) bool
	justAsked     func(addons.Status) bool // whether an earlier hactl's flags are still the answer to its question
	disarms       func(*pass) bool         // after a pass without errors
	claimsByOwner func(context.Context, client.Client, string) (map[types.UID]loss, error)
}

func safeRules() rules {
	return rules{
		decide: decide,
		toRecord: func(items []*item) (refs []addons.Ref) {
			for _, it := range items {
				if it.err == nil || errors.As(it.err, new(ownershipError)) { // its owner may hand it over
					refs = append(refs, it.Ref)
				}
			}
			return refs
		},
		mayApply: func(items []*item) bool {
			return !slices.ContainsFunc(items, func(it *item) bool { return errors.As(it.err, new(ownershipError)) })
		},
		mayPrune:  func(items []*item) bool { return failure(items) == nil },
		unusable:  func(err error) bool { return err != nil },
		leaseHeld: Lease.Valid,

		shown:         slices.Contains[[]types.UID],
		justAsked:     func(last addons.Status) bool { return last.State == addons.Pending },
		disarms:       func(p *pass) bool { return p.Armed() && p.inventory.Applied == p.Generation && len(p.leaving) == 0 },
		claimsByOwner: claimsByOwner,
	}
}

// run returns the add-on's objects as it leaves them. Its error is the reason why the add-on has failed,
// unless the pass was interrupted.
func (p *pass) run(ctx context.Context) ([]*item, error) {
	if err := p.limit(ctx); err != nil {
		return nil, err
	}
	items, err := p.load(ctx)
	if err != nil {
		return nil, err
	}
	if err := p.save(ctx, union(p.inventory.Objects, p.rules.toRecord(items)), p.inventory.Applied); err != nil {
		return nil, err
	}
	if p.rules.mayApply(items) {
		if err := p.apply(ctx, items); err != nil {
			return nil, err
		}
	}
	if !p.rules.mayPrune(items) {
		return items, failure(items)
	}
	done, pruneErr := p.prune(ctx, p.stale(items))
	rest := slices.DeleteFunc(slices.Clone(p.inventory.Objects), func(r addons.Ref) bool { return done[r] })
	applied := p.Generation
	if slices.ContainsFunc(items, func(it *item) bool { return it.needsPods() || it.terminating() }) {
		applied = p.inventory.Applied // an item still waits for its pods, or for its predecessor to go
	}
	if err := p.save(ctx, rest, applied); err != nil {
		return nil, err
	}
	if pruneErr == nil && p.rules.disarms(p) {
		spec := p.Disarmed()
		spec.SparesClaims = spec.SparesClaims && len(p.kept) > 0
		return items, p.amend(ctx, spec)
	}
	return items, pruneErr
}

// load reads the inventory, and what the add-on wants.
func (p *pass) load(ctx context.Context) (items []*item, err error) {
	p.inventory, err = within(ctx, func(ctx context.Context) (addons.Inventory, error) { return p.store.Inventory(ctx, p.Name) })
	if err != nil && !errors.Is(err, addons.ErrUnreadable) { // a damaged one is begun again, and so prunes nothing
		return nil, etcdError{err}
	}
	if !p.Wanted() {
		return nil, nil
	}
	objects, err := within(ctx, func(ctx context.Context) ([]*unstructured.Unstructured, error) { return p.store.Objects(ctx, p.Record) })
	if p.rules.unusable(err) {
		if !errors.Is(err, addons.ErrUnreadable) {
			err = etcdError{err}
		}
		return nil, err
	}
	return p.observe(ctx, objects)
}

// save writes the inventory if it changes.
func (p *pass) save(ctx context.Context, refs []addons.Ref, applied int64) error {
	if applied == p.inventory.Applied && slices.Equal(refs, p.inventory.Objects) {
		return nil
	}
	p.inventory.Objects, p.inventory.Applied = refs, applied
	return p.writeInventory(ctx)
}

func (p *pass) writeInventory(ctx context.Context) error {
	return p.record(ctx, func(ctx context.Context) error { return p.fenced().SetInventory(ctx, p.inventory) })
}

func (p *pass) fenced() addons.Fenced { return p.store.Fenced(p.token, p.Record) }

// record makes one write to the store.
func (p *pass) record(ctx context.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
	defer cancel()
	if err := call(ctx); err != nil {
		return etcdError{err}
	}
	return nil
}

func within[T any](ctx context.Context, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
	defer cancel()
	return call(ctx)
}

// etcdError is a failed or refused request to etcd.
type etcdError struct{ error }

func (e etcdError) Unwrap() error { return e.error }

// interrupted reports whether err ends a pass without saying anything about the add-on.
func interrupted(err error) bool {
	return unreachable(err) || errors.As(err, new(etcdError)) || errors.Is(err, addons.ErrChanged)
}

func union(have, more []addons.Ref) []addons.Ref {
	all, seen := slices.Clone(have), sets.New(have...)
	for _, r := range more {
		if !seen.Has(r) {
			all = append(all, r)
		}
	}
	return all
}

// failure names the first item that has an error, and counts the others; nil: none has.
func failure(items []*item) error {
	failed := slices.DeleteFunc(slices.Clone(items), func(it *item) bool { return it.err == nil })
	if len(failed) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %s%s", failed[0].Ref, failed[0].reason(), andMore(len(failed)-1))
}

func andMore(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" (and %d more)", n)
}
