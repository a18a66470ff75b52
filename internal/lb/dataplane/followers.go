package dataplane

// A follower is a client that sends Config.Greeting instead of a ClientHello. It gets no backend, and waits
// for NotifyFollowers. It counts towards the limits like any client, but is the first to make room for another one.

// park makes c a follower.
func (l *loop) park(c *conn) {
	if len(l.eng.listenerFDs()) == 0 { // it should follow the next balancer
		l.close(c, false)
		return
	}
	l.held -= len(c.hello)
	c.hello, c.state = nil, stFollowing
	c.leave()
	l.followers.push(c, l.now)
	l.checkFollower(c)
}

// checkFollower closes c if it has sent more, or has gone.
func (l *loop) checkFollower(c *conn) {
	if c.client.readable && rawRecv(c.client.fd, l.buf[:1]) != tryAgain {
		l.close(c, true)
	}
}

// dropFollower makes room by closing the oldest follower, if there is one.
func (l *loop) dropFollower() bool {
	c := l.followers.head
	if c != nil {
		l.close(c, false)
	}
	return c != nil
}

// NotifyFollowers sends a few bytes to all followers, and closes their connections. It does not wait.
func (e *Engine) NotifyFollowers(news string) {
	p := []byte(news)
	e.post(func(l *loop) {
		for c := l.followers.head; c != nil; c = l.followers.head {
			rawSend(c.client.fd, p) // its socket is empty, so this fails only if it has gone
			l.close(c, false)
		}
	})
}
