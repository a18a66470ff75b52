package staticpod

import (
	"context"
	"errors"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestALeaseIsGivenUpIfThePodDoesNotStart(t *testing.T) {
	w := newWorld(t)
	dir := runtimeDir(w.pod.Layout, w.pod.Name)
	must.Do(w.T, os.MkdirAll(dir, 0o700))
	unconfirmed := errors.New("it may still run")
	for stopped, want := range map[error]error{nil: ErrNotStarted, unconfirmed: unconfirmed} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := Attendant{Pod: w.pod, StartTimeout: 25 * time.Second}.Run(t.Context(), func(ctx context.Context) error {
				record, err := newRecord(dir)
				if err != nil {
					return err
				}
				_, err = record.WriteString("99999999") // no process has that PID
				sleep.For(ctx, time.Minute+time.Millisecond)
				if err := errors.Join(err, record.Close()); err != nil {
					return err
				}
				sleep.For(ctx, time.Hour)
				return stopped
			})
			if took := time.Since(began); !errors.Is(err, want) || took != 85*time.Second {
				t.Errorf("after %v: %v, want %v", took, err, want)
			}
		})
	}
}

func TestTheProgramDiesEvenIfItsWrapperCannot(t *testing.T) {
	for _, lose := range []bool{true, false} {
		w := newWorld(t)
		w.wrapper(Config{}) // it stays
		c := w.start(w.command())
		testwait.For(t, "the record", time.Minute, func() error {
			if pid, _ := Process(w.pod.Layout, w.pod.Name); pid == 0 {
				return errors.New("it is empty")
			}
			return nil
		})
		lost := make(chan struct{})
		must.Do(w.T, Attendant{Pod: w.pod, Lost: lost, StartTimeout: time.Hour}.Run(t.Context(), func(context.Context) error {
			if lose {
				close(lost)
				c.awaitEnd()
			}
			return nil
		}))
		c.awaitEnd()
		if _ = c.Wait(); c.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
			t.Errorf("lease lost: %v: %v", lose, c.ProcessState)
		}
	}
}
