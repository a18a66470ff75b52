package process

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestStarted(t *testing.T) {
	before := time.Now().Add(-tick)
	p, _ := start(t, Config{Path: "/bin/sleep", Args: []string{"60"}})
	at, err := Started(p.PID())
	if err != nil || at.Before(before) || at.After(time.Now()) {
		t.Errorf("%v, %v; it began after %v", at, err, before)
	}
	if own, err := Started(os.Getpid()); err != nil || !own.Before(at) {
		t.Errorf("this test began %v, %v", own, err)
	}
}

func TestChildStarted(t *testing.T) {
	r, w, err := os.Pipe()
	must.Do(t, err)
	defer w.Close()
	defer r.Close()
	before := time.Now().Add(-tick)
	p, _ := start(t, Config{Path: "/bin/sh", Args: []string{"-c", "read x; sleep 60; :"}, Stdin: r})
	if began, err := ChildStarted(p.PID()); err != nil || !began.IsZero() {
		t.Errorf("without a child: %v, %v", began, err)
	}
	must.Get(w.WriteString("go on\n"))(t)
	testwait.For(t, "the child", 30*time.Second, func() error {
		began, err := ChildStarted(p.PID())
		if err == nil && (began.Before(before) || began.After(time.Now())) {
			err = fmt.Errorf("it started at %v", began)
		}
		return err
	})
}
