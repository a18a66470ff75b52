package volumes

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/stored"
)

// Owner is a custom resource that controls several claims. Its operator notes in the status what the volumes are to each
// other, such as which has the primary. So that status is stored with each set of copies, and goes back with the volumes.
type Owner struct {
	Ref       *metav1.OwnerReference
	Namespace string
	Claims    []string // NAMESPACE/NAME, in the API's order
}

// OwnerStatus is an Owner at one moment.
type OwnerStatus struct {
	UID    types.UID       `json:"uid"`
	Claims []string        `json:"claims"`
	Status json.RawMessage `json:"status"`
}

// Size returns about how many bytes s takes in a message.
func (s *OwnerStatus) Size() int { return len(s.Status) + len(strings.Join(s.Claims, `","`)) + 200 }

func (o Owner) String() string { return o.Ref.Kind + " " + o.Namespace + "/" + o.Ref.Name }

// Owners returns those of the whole cluster.
func Owners(ctx context.Context, api *apiclient.Client) ([]Owner, error) {
	claims, err := apiclient.ListTrimmed(ctx, api, apiclient.VolumeClaims, nil, func(c metav1.PartialObjectMetadata) Owner {
		return Owner{stored.CustomController(&c), c.Namespace, []string{c.Namespace + "/" + c.Name}}
	})
	if err != nil {
		return nil, fmt.Errorf("list the claims: %w", err)
	}
	var owners []Owner
	index := map[types.UID]int{}
	for _, c := range slices.DeleteFunc(claims, func(c Owner) bool { return c.Ref == nil }) {
		if i, seen := index[c.Ref.UID]; seen {
			owners[i].Claims = append(owners[i].Claims, c.Claims...)
		} else {
			index[c.Ref.UID], owners = len(owners), append(owners, c)
		}
	}
	return slices.DeleteFunc(owners, func(o Owner) bool { return len(o.Claims) < 2 }), nil
}

// ownerObject is an Owner as the API has it.
type ownerObject struct {
	path   string // to which its status is written
	uid    types.UID
	fields map[string]json.RawMessage
}

// get returns an object without a uid if the resource or its kind is gone.
func (o Owner) get(ctx context.Context, api *apiclient.Client) (object ownerObject, _ error) {
	var served metav1.APIResourceList
	err := api.Do(ctx, http.MethodGet, "/apis/"+o.Ref.APIVersion, nil, &served)
	i := slices.IndexFunc(served.APIResources, func(r metav1.APIResource) bool { return r.Kind == o.Ref.Kind && !strings.Contains(r.Name, "/") })
	if i >= 0 {
		kind := served.APIResources[i]
		object.path = "/apis/" + o.Ref.APIVersion
		if kind.Namespaced {
			object.path += "/namespaces/" + o.Namespace
		}
		object.path = apiclient.Resource(object.path + "/" + kind.Name).Named(o.Ref.Name)
		if slices.ContainsFunc(served.APIResources, func(r metav1.APIResource) bool { return r.Name == kind.Name+"/status" }) {
			object.path += "/status"
		}
		err = api.Do(ctx, http.MethodGet, object.path, nil, &object.fields)
		object.uid = decode[metav1.ObjectMeta](object.fields["metadata"]).UID
	}
	if apiclient.Ignore(err, http.StatusNotFound) != nil {
		return object, fmt.Errorf("read %s: %w", o, err)
	}
	return object, nil
}

// Status returns the present one; nil: there is none.
func (o Owner) Status(ctx context.Context, api *apiclient.Client) (*OwnerStatus, error) {
	object, err := o.get(ctx, api)
	if err != nil || object.uid != o.Ref.UID || object.fields["status"] == nil {
		return nil, err
	}
	status, err := json.Marshal(object.fields["status"]) // in the form that it has after its way to a node
	return &OwnerStatus{o.Ref.UID, o.Claims, status}, err
}

// Had reports whether s is of this resource, with the claims that it has now.
func (o Owner) Had(s *OwnerStatus) bool {
	return s != nil && s.UID == o.Ref.UID && slices.Equal(s.Claims, o.Claims)
}

// SetStatus gives the resource a status that it has had. It fails if the resource changes meanwhile.
func (o Owner) SetStatus(ctx context.Context, api *apiclient.Client, s *OwnerStatus) error {
	object, err := o.get(ctx, api)
	if err != nil {
		return err
	}
	if object.uid != s.UID {
		return fmt.Errorf("the API does not have that %s", o)
	}
	object.fields["status"] = s.Status
	return api.Write(ctx, http.MethodPut, object.path, object.fields, nil)
}
