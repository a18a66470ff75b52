package lease

import "time"

// QuickAfter makes every lease of e a short one once the store has answered quickly for that long;
// with 0 from its beginning, however slow the store is.
func (e *Elector) QuickAfter(after time.Duration) {
	e.shortLeases.after, e.shortLeases.pause = after, 0
}

// TakeAtOnce makes e take the lock from a silent holder as early as it may, even if the store was
// slow.
func (e *Elector) TakeAtOnce() { e.afterSlow = 0 }
