package health

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestRegister(t *testing.T) {
	a := prometheus.NewCounter(prometheus.CounterOpts{Name: "a"})
	b := prometheus.NewCounter(prometheus.CounterOpts{Name: "b"})
	if err := Register(nil, a, b); err != nil {
		t.Errorf("without a registry: %v", err)
	}
	reg := prometheus.NewRegistry()
	if err := Register(reg, a); err != nil {
		t.Error(err)
	}
	if err := Register(reg, a, b); err == nil {
		t.Error("a is registered twice")
	}
	if found, err := reg.Gather(); err != nil || len(found) != 2 {
		t.Errorf("gathered %v, %v", found, err)
	}
}
