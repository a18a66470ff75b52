package latest

import "testing"

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestValue(t *testing.T) {
	var n Value[int]
	v, changed := n.Get()
	if _, again := n.Get(); v != 0 || closed(changed) || again != changed {
		t.Errorf("at first: %d, changed %v", v, closed(changed))
	}
	n.Update(func(v *int) { *v++ })
	if !closed(changed) {
		t.Error("Update does not close the channel")
	}
	n.Set(7)
	if v, changed = n.Get(); v != 7 || closed(changed) {
		t.Errorf("then: %d, changed %v", v, closed(changed))
	}
}
