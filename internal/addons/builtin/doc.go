// Package builtin renders the add-ons that come with hactl. It does no I/O, so every master with the
// same hactl and cluster.yaml gets the same objects.
//
//	manifests/NAME.yaml ──▶ template ──▶ the user's patches ──▶ checksums ──▶ objects
//	                           ▲                ▲
//	                           └─ cluster.yaml ─┘
//
// A manifest is a text/template. Its data is what the add-on's function in values returns, and
// {{json .X}} is the only way in which a user's text may get into it. Pods are replaced when a
// ConfigMap or Secret of the add-on that they mount changes.
//
// To add an add-on: a name and settings in package config, a manifest, and a line in values.
//
// This package applies nothing, and ignores images.mirror, which is the container runtime's business.
package builtin
