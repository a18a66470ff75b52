package bindings

import (
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
)

// step is what has to be done with a binding.
type step int

const (
	keep    step = iota // nothing: it is correct, or its owner wants it like this
	create              // it does not exist
	add                 // a subject is missing
	replace             // it refers to another role, which cannot be changed in place
)

// reconcile decides what has to be done with the existing binding; nil: there is none. Additional
// subjects stay.
func reconcile(have *binding, want binding) (step, []rbacv1.Subject) {
	switch {
	case have == nil:
		return create, want.Subjects
	case have.Annotations[rbacv1.AutoUpdateAnnotationKey] == "false":
		return keep, nil
	}
	subjects := slices.Clone(have.Subjects)
	for _, s := range want.Subjects {
		if !slices.Contains(subjects, s) {
			subjects = append(subjects, s)
		}
	}
	switch {
	case have.RoleRef != want.RoleRef:
		return replace, subjects
	case len(subjects) > len(have.Subjects):
		return add, subjects
	default:
		return keep, nil
	}
}
