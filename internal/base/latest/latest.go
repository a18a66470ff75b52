// Package latest has a variable whose changes can be awaited. A reader gets the value, and a
// channel that is closed when the value changes.
//
//	v, changed := status.Get()
//	…
//	<-changed
package latest

import "sync"

// Value holds a T. The zero value holds the zero T.
type Value[T any] struct {
	mu     sync.Mutex
	v      T
	change Change
}

// Get returns the value, and a channel that is closed at its next change.
func (l *Value[T]) Get() (T, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.v, l.change.Next()
}

// Set changes the value to v.
func (l *Value[T]) Set(v T) { l.Update(func(old *T) { *old = v }) }

// Update changes the value by f.
func (l *Value[T]) Update(f func(*T)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(&l.v)
	l.change.Notify()
}

// Change announces changes of data that are stored elsewhere.
type Change struct {
	mu   sync.Mutex
	next chan struct{}
}

// Next returns a channel that is closed at the next change. Call it before you read the data,
// or with their lock held; otherwise you may miss a change.
func (c *Change) Next() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next == nil {
		c.next = make(chan struct{})
	}
	return c.next
}

// Notify announces a change: it closes the channel that Next returned.
func (c *Change) Notify() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next != nil {
		close(c.next)
		c.next = nil
	}
}

// Wake tells the goroutine that receives from c that something has changed. It does not wait: c has
// room for one element, which stands for all changes until it is received.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
