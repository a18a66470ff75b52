// Package generated keeps the passwords, keys and certificates that a Helm chart makes up each time it is rendered.
//
// What differs between several renderings of one input is generated, and gets the value that the cluster has:
//
//	rendered   url: postgres://app:x7Kq…@new-host
//	again      url: postgres://app:Pm2e…@new-host
//	previous   url: postgres://app:9fTz…@old-host
//	result     url: postgres://app:9fTz…@new-host
//
// Two kinds of generated values must follow other changes. An annotation of a pod template is taken for a checksum,
// and is renewed when a Secret or a ConfigMap changes. Certificates are renewed together, with their keys, when one is
// new, has other names, or has used two thirds of its life.
//
// generated.go pairs objects and fields, text.go finds the generated parts of a text, and renew.go has the exceptions.
package generated
