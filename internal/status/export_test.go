package status

// HintsOfAllRules returns the hints of every code, with the code of each.
func HintsOfAllRules(dev bool) map[string]string {
	hints := map[string]string{}
	for _, c := range rules {
		r := healthy(c.masters)
		c.change(r)
		r.Dev = dev
		for i := range r.Masters {
			if dev {
				r.Masters[i].Root = "/dev-cluster/" + r.Masters[i].Name
			}
		}
		Judge(r)
		for _, x := range MergeReasons(r.Reasons) {
			hints[x.Hint] = x.Code
		}
	}
	return hints
}
