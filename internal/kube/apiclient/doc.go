// Package apiclient is hactl's access to the Kubernetes API, through client-go: requests with a JSON
// answer, paged lists and watches.
//
// It uses client-go's REST client and pager, but not the typed clientset. Callers decode into structs
// with the few fields that they need.
//
// No request is repeated, rate-limited, redirected or sent through a proxy: callers have their own
// loops, and some of them measure what fails.
package apiclient
