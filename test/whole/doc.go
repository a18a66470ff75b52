// Package whole brings up whole clusters in the lab (test/hosts), and tests them: masters, workers and
// add-ons, all installed by hactl from a hactl/v1 file, with images from the lab's registry.
//
//	c, err := whole.Up(ctx, whole.Options{Masters: 3, Workers: 2})
//	defer c.Down(ctx)
//	out, err := c.Kubectl(ctx, "get", "nodes")
//
// Up is Prepare and then Start, for tests that do nothing in between.
//
// A test has the default cluster, whose three masters are nodes, unless its comment says why not. Some
// share one whose masters are not: see shared in lab_test.go. With HACTL_LAB=NAME, these use the cluster
// in that lab instead, and leave it running.
package whole
