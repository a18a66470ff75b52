// Package apiclient is hactl's access to the Kubernetes API, through client-go: requests with a JSON
// response, paged lists and watches.
//
// It uses client-go's REST client and reflector, but not the clientset (design/decisions/0025-client-go.md). Callers
// name a Resource, and use the types of k8s.io/api. They trim the objects of lists that grow with the cluster.
//
// Only the reflector repeats a request, and none is rate-limited, redirected or sent through a proxy: callers have their own
// loops, and some of them measure what fails.
package apiclient
