// Package whole brings up whole clusters in the lab (test/hosts), and tests them: masters, workers and
// add-ons, all installed by hactl from a hactl/v1 file, with images from the lab's registry.
//
//	c, err := whole.Up(ctx, whole.Options{Masters: 3, Workers: 2})
//	defer c.Down(ctx)
//	out, err := c.Kubectl(ctx, "get", "nodes")
//
// Up is Prepare and then Start, for tests that do nothing in between.
//
// Most tests share one of the clusters that fixtures_lab_test.go declares. The others are about creation, or need
// hosts of another kind.
package whole
