// Package keys keeps this master's certificates and shared keys current: Certificates renews the former,
// and Rotations takes this master through each stage of a rotation of the latter.
package keys
