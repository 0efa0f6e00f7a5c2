package gms

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
)

// Shards calls work on a new goroutine for each shard of the group that this client gets.
// Otherwise it is like Role. If one call fails or panics, Shards stops the others, waits for them,
// and then returns that error or panics. After a panic or runtime.Goexit, all shards expire unreleased.
func (c *Client) Shards(ctx context.Context, group string, count int, work func(*Turn) error, options ...Option) error {
	candidate, err := c.candidacy("shards", group, claimRequest{Shards: &group, Count: count}, work, options)
	for err == nil {
		s := &share{candidate: candidate, last: map[string]chan struct{}{}}
		s.ctx, s.stop = context.WithCancel(ctx)
		var turns []*Turn
		if s.claim, turns, err = candidate.await(s.ctx, s.ctx); err == nil {
			err = s.keep(turns)
		}
		if s.stop(); s.panicked != nil {
			panic(s.panicked)
		}
	}
	return err
}

// share runs the shards of one claim.
type share struct {
	candidate *candidacy
	claim     *claim
	ctx       context.Context
	stop      context.CancelFunc
	last      map[string]chan struct{} // Closed when the last call for each shard has returned.

	aborted atomic.Bool // Whether a call did not return. Its goroutines may be in the middle of a step.

	mu       sync.Mutex // Orders each start of a call before or after the wait for all calls.
	calls    sync.WaitGroup
	err      error
	panicked error
}

// keep returns nil if the shards are lost and a new claim may follow.
func (s *share) keep(turns []*Turn) (err error) {
	renewing, finished := context.WithCancel(context.Background())
	go func() {
		defer finished()
		<-s.ctx.Done()
		s.fail(nil, nil) // Once this has had the mutex, no call starts.
		s.calls.Wait()
	}()
	// With an obstacle and no shard left, another member may do better.
	for err == nil && !s.claim.current().isBlocked() {
		for _, t := range turns {
			s.start(t)
		}
		turns, err = s.claim.step(renewing)
	}
	s.stop()
	<-renewing.Done()
	s.claim.abandon()
	if !s.aborted.Load() {
		s.claim.close(s.claim.interval + grace)
	}
	// Without a code, the trouble is this address's, and another may do better.
	if s.err != nil || errors.Is(err, ErrUnavailable) || asError(err).Code == "" {
		return s.err
	}
	return err
}

func (s *share) start(t *Turn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return
	}
	previous, done := s.last[t.Name()], make(chan struct{})
	s.last[t.Name()] = done
	s.calls.Add(1)
	go func() {
		returned := false
		defer func() {
			if value := recover(); value != nil {
				s.fail(nil, fmt.Errorf("gms: the work of %v panicked: %v\n\n%s", t, value, debug.Stack()))
			}
			if !returned {
				s.aborted.Store(true)
				s.fail(fmt.Errorf("gms: the work of %v did not return", t), nil)
				t.end()
			}
			close(done)
			s.calls.Done()
			// While all shards stop, a released one would only be offered to this claim again.
			if s.ctx.Err() == nil {
				t.end()
				s.claim.returnShard(t)
			}
		}()
		// Work that has overrun its turn must not meet its successor in this process.
		if previous != nil {
			<-previous
		}
		if !t.ShouldStop() {
			began := now()
			if err := s.candidate.outcome(s.ctx, t, s.candidate.run(t)); err != nil {
				s.fail(err, nil)
			}
			wasAsked := t.HandoverAsked()
			// A released shard comes straight back, unless it is handed over.
			if t.cancel(); !wasAsked {
				sleep(s.ctx, began+pace-now())
			}
		}
		returned = true
	}()
}

// fail stops all shards. It keeps the first error and the first panic.
func (s *share) fail(err, panicked error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil && err != nil {
		s.err = err
	}
	if s.panicked == nil && panicked != nil {
		s.panicked = panicked
	}
	s.stop()
}
