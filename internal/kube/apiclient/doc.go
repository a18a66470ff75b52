// Package apiclient is hactl's access to the Kubernetes API, through client-go: requests with a JSON
// answer, paged lists and watches.
//
// It uses client-go's REST client and pager, but not the typed clientset. Callers name a Resource, and
// use the types of k8s.io/api. Lists that grow with the cluster are decoded into structs with few fields.
//
// No request is repeated, rate-limited, redirected or sent through a proxy: callers have their own
// loops, and some of them measure what fails.
package apiclient
