package gms

import (
	"context"
	"sync"
	"time"
)

const releaseRetry = 50 * time.Millisecond

// stoppedTurn is a turn whose work has ended. Its secret shows that the holder says so.
type stoppedTurn struct {
	turnID
	Secret string `json:"secret"`

	expires time.Duration // When the turn has passed on anyway.
}

// releases holds the stopped turns that their own member could not take back.
type releases struct {
	mu      sync.Mutex
	pending []stoppedTurn
	tried   chan struct{} // Closed after the next attempt. Nil while nobody sends.
}

// releaseAnywhere tells any member of the turns. The result is closed after the first attempt.
func (c *Client) releaseAnywhere(turns []stoppedTurn) <-chan struct{} {
	r := &c.releases
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending = append(r.pending, turns...)
	if r.tried == nil {
		r.tried = make(chan struct{})
		go c.sendReleases()
	}
	return r.tried
}

func (c *Client) sendReleases() {
	for turns, tried := c.releases.next(nil); len(turns) > 0; turns, tried = c.releases.next(turns) {
		isSettled := c.offerReleases(turns)
		close(tried)
		if isSettled {
			turns = nil
		} else {
			time.Sleep(releaseRetry)
		}
	}
}

// next returns the turns for the next attempt. If there are none, the sender must return.
func (r *releases) next(unsent []stoppedTurn) (turns []stoppedTurn, tried chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	turns, tried = r.pending, r.tried
	for _, t := range unsent {
		if now() < t.expires {
			turns = append(turns, t)
		}
	}
	if r.pending, r.tried = nil, nil; len(turns) > 0 {
		r.tried = make(chan struct{})
	}
	return turns, tried
}

// offerReleases reports whether one member took the turns, or all refused them for good.
func (c *Client) offerReleases(turns []stoppedTurn) (isSettled bool) {
	isSettled = true
	for _, e := range c.byHealth(nil) {
		err := e.call(context.Background(), c.config.Timeout, "/v1/releases", map[string]any{"turns": turns}, &struct{}{})
		if err == nil {
			return true
		}
		isSettled = isSettled && !asError(err).temporary
	}
	return isSettled
}
