// Package whole brings up whole clusters in the lab (test/hosts), and tests them: masters, workers and
// add-ons, all installed by hactl from a hactl/v1 file, with images from the lab's registry.
//
//	c, err := whole.Up(ctx, whole.Options{Masters: 3, Workers: 2})
//	defer c.Down(ctx)
//	out, err := c.Kubectl(ctx, "get", "nodes")
//
// Up is Prepare and then Start, for tests that do nothing in between.
//
// The tests here share one cluster where they can: see shared in lab_test.go. With HACTL_LAB=NAME
// they use the cluster in that lab instead, and leave it running.
package whole
