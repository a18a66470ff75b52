package peers

import (
	"errors"
	"testing"
	"time"
)

func TestClocks(t *testing.T) {
	var c Clocks
	if err := c.Check(t.Context()); err != nil {
		t.Errorf("nobody was asked: %v", err)
	}
	c.set("m2", 400*time.Millisecond, nil)
	if err := c.Check(t.Context()); err != nil {
		t.Errorf("within the limit: %v", err)
	}
	c.set("m3", -time.Hour, nil)
	c.set("m2", 3*time.Second, nil)
	if err := c.Check(t.Context()); err == nil || err.Error() != "m2 is 3s ahead of this master's clock, m3 is 1h0m0s behind this master's clock" {
		t.Errorf("check = %v", err)
	}
	c.set("m2", 0, nil)
	c.set("m3", 0, errors.New("gone"))
	if err := c.Check(t.Context()); err != nil {
		t.Errorf("healed, and gone: %v", err)
	}
}
