// Package cert lists and renews the certificates of one master, and revokes those of a worker.
//
// List and Renew need no running cluster. They compare the certificates with the configuration if there
// is one that can be read, and work without it otherwise, so that a broken cluster.yaml never prevents a
// renewal. Package rotate replaces the CAs.
package cert
