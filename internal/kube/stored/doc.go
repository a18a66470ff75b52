// Package stored reads Kubernetes' objects in the form that they have in etcd, without an API server.
//
// key.go knows where an object is stored, and selector.go what kubectl calls it. decode.go turns protobuf, JSON or CBOR
// into the object that an API server would return. It uses the types that hactl links anyway. These can be
// older than the cluster, so Decode reports if it had to drop a field. They can also be newer: removed.go has the kinds
// that they have dropped.
//
// The package does not decrypt, and does not convert between the versions of a custom resource.
package stored
