package applier

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
)

// annotationCAFrom, on a built-in APIService, is the name of a Secret of its add-on whose ca.crt becomes its caBundle, in
// place of the manifest's insecureSkipTLSVerify. So the manifest also works with the applier of an earlier release. The
// applier owns both fields, because the server refuses them together, and a rollback has to exchange them in one write.
const annotationCAFrom = "hactl.dev/ca-from"

// injectCA gives the item the CA that its annotation names, unless a patch has decided how it is verified, or the
// policy would not let it follow a rotation. While the Secret is empty the item keeps the CA that it has.
func (p *pass) injectCA(it *item, items []*item) {
	from := it.want.GetAnnotations()[annotationCAFrom]
	insecure, _, _ := unstructured.NestedBool(it.want.Object, "spec", "insecureSkipTLSVerify")
	if !p.BuiltIn || from == "" || !insecure || p.Policy != addons.Managed {
		return
	}
	var have, ca string
	if it.live != nil {
		have = text(it.live, "spec", "caBundle")
	}
	secret := addons.Ref{Kind: "Secret", Namespace: text(it.want, "spec", "service", "namespace"), Name: from}
	if i := slices.IndexFunc(items, func(s *item) bool { return s.Ref == secret && s.live != nil }); i >= 0 {
		ca = text(items[i].live, "data", "ca.crt")
	}
	ca = cmp.Or(ca, have)
	it.lacksCA, it.newCA = have == "", ca != have
	if ca != "" {
		set(it.want.Object, ca, "spec", "caBundle")
		_ = unstructured.SetNestedField(it.want.Object, false, "spec", "insecureSkipTLSVerify") // it has that field
	}
	if it.newCA {
		delete(p.verified, it.Ref)
	}
}
