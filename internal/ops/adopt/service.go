package adopt

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

// routePodsTo sets the port at which pods reach the API servers through the kubernetes Service. An API server
// only writes its own port there when it stops, not when it starts: left alone, the port would be that of the
// servers that are gone.
func (s *session) routePodsTo(ctx context.Context, port int) error {
	api, err := kube.API(s.layout.Kubeconfig("admin"))
	if err != nil {
		return err
	}
	defer api.Close()
	return s.until(ctx, func(ctx context.Context) error { return setServicePort(ctx, api, port) })
}

type object = map[string]any

// setServicePort returns nil once it finds nothing to change: an API server may be copying the old port.
func setServicePort(ctx context.Context, api *apiclient.Client, port int) (pending error) {
	for _, o := range []struct {
		resource apiclient.Resource
		field    string
		ports    func(object) any
	}{ // the Endpoints come first, since API servers copy them to the slice
		{apiclient.Endpoints, "port", func(o object) any { return first(o["subsets"])["ports"] }},
		{apiclient.EndpointSlices, "port", func(o object) any { return o["ports"] }},
		{apiclient.Services, "targetPort", func(o object) any { spec, _ := o["spec"].(object); return spec["ports"] }},
	} {
		var have object
		path := o.resource.In("default").Named("kubernetes")
		if err := api.Do(ctx, http.MethodGet, path, nil, &have); err != nil {
			return fmt.Errorf("read the kubernetes Service: %w", err)
		}
		switch https := first(o.ports(have)); {
		case https == nil:
			return errors.New("the kubernetes Service has no endpoint yet")
		case https[o.field] != float64(port):
			https[o.field], pending = port, fmt.Errorf("the kubernetes Service changes to port %d", port)
			if err := api.Write(ctx, http.MethodPut, path, have, nil); err != nil && !apiclient.Is(err, http.StatusConflict) {
				return fmt.Errorf("change the kubernetes Service: %w", err)
			}
		}
	}
	return pending
}

// first returns the first object of a list; nil: there is none.
func first(list any) (o object) {
	if all, _ := list.([]any); len(all) > 0 {
		o, _ = all[0].(object)
	}
	return o
}
