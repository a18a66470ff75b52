package lease

import "errors"

var (
	// ErrLost is the cause of a lease's context if the lease was not renewed in time, or the store
	// says that it has ended. Run returns it if Config.Once is set.
	ErrLost = errors.New("the lease is lost")
	// ErrStuck is returned by Run when lead has not returned by the lease's deadline. The caller
	// must end the process, because the work may still be running.
	ErrStuck = errors.New("the work did not stop by the lease's deadline")
	// ErrYield is returned by lead when it has stopped its work and another candidate should
	// take over. Run releases the lock and leaves it to others for a while: see
	// Config.YieldFor. Wrap it in a *Yield to name the candidate.
	ErrYield = errors.New("the lease is handed over")
	// ErrUnconfirmed is returned by lead when it cannot tell whether its work has stopped. Run
	// then does not release the lock, so the others wait until it expires.
	ErrUnconfirmed = errors.New("the work's stop is not confirmed")
	// ErrChanged is returned by Lock.Take when the record is no longer as the candidate saw it.
	// The lock was not taken. Held.Renewal returns it, too.
	ErrChanged = errors.New("the record changed meanwhile")
	// ErrRestored is returned by a take or a renewal that was written, although the store has lost
	// data since the lock was read or taken. It may no longer know a later holder.
	ErrRestored = errors.New("the store was restored")
	// ErrNotTaken is wrapped by Run's error when the lock could not be taken within
	// Config.Wait. No work was started.
	ErrNotTaken = errors.New("the lock was not taken in time")
	// ErrStopped is the cause of a lease's context when Run's own context ended.
	ErrStopped = errors.New("the elector was stopped")
)

// Yield is an ErrYield that names the candidate that should take over.
type Yield struct {
	To     string // the candidate's name; empty: any
	Reason string // for the log and the record
	// Compete lets this candidate campaign again immediately. Only Config.Delay then favours the others.
	Compete bool
}

func (y *Yield) Error() string {
	if y.To == "" {
		return "hand over: " + y.Reason
	}
	return "hand over to " + y.To + ": " + y.Reason
}

// paused ends a lease because of a pause. Nobody is to take over.
var paused = &Yield{Reason: "paused"}

// Is makes errors.Is(y, ErrYield) true.
func (y *Yield) Is(target error) bool { return target == ErrYield }
