package bindings

import (
	"reflect"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
)

func TestReconcileBinding(t *testing.T) {
	want := bind("b", "role", "Group", "nodes")
	ada := rbacv1.Subject{APIGroup: rbacv1.GroupName, Kind: "User", Name: "ada"}
	for _, c := range []struct {
		name     string
		have     func(*binding) *binding
		do       step
		subjects []rbacv1.Subject
	}{
		{"missing", func(*binding) *binding { return nil }, create, want.Subjects},
		{"right", func(b *binding) *binding { return b }, keep, nil},
		{"with a further subject", func(b *binding) *binding { b.Subjects = append(b.Subjects, ada); return b }, keep, nil},
		{"emptied", func(b *binding) *binding { b.Subjects = nil; return b }, add, want.Subjects},
		{"with another subject only", func(b *binding) *binding { b.Subjects = []rbacv1.Subject{ada}; return b }, add, []rbacv1.Subject{ada, want.Subjects[0]}},
		{"to another role", func(b *binding) *binding {
			b.RoleRef.Name, b.Subjects = "view", []rbacv1.Subject{ada}
			return b
		}, replace, []rbacv1.Subject{ada, want.Subjects[0]}},
		{"emptied on purpose", func(b *binding) *binding {
			b.Subjects, b.Annotations = nil, map[string]string{rbacv1.AutoUpdateAnnotationKey: "false"}
			return b
		}, keep, nil},
		{"to another role on purpose", func(b *binding) *binding {
			b.RoleRef.Name, b.Annotations = "view", map[string]string{rbacv1.AutoUpdateAnnotationKey: "false"}
			return b
		}, keep, nil},
		{"annotated as Kubernetes does", func(b *binding) *binding {
			b.Subjects, b.Annotations = nil, map[string]string{rbacv1.AutoUpdateAnnotationKey: "true"}
			return b
		}, add, want.Subjects},
	} {
		t.Run(c.name, func(t *testing.T) {
			have := bind("b", "role", "Group", "nodes")
			do, subjects := reconcile(c.have(&have), want)
			if do != c.do || !reflect.DeepEqual(subjects, c.subjects) {
				t.Errorf("step %d with %v, want %d with %v", do, subjects, c.do, c.subjects)
			}
		})
	}
}
