package gms

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"time"
)

const (
	// Long enough for a free name's offer. Short, because nobody can close a claim before its id arrives.
	openWait = 50 * time.Millisecond
	// Enough for a working member to open or close a claim, and all that a frozen one adds to a cancellation.
	grace = 500 * time.Millisecond
	// With a tiny member timeout, a slow answer is still better than none.
	timeoutMin = 250 * time.Millisecond
)

type claimRequest struct {
	Role           *string `json:"role,omitempty"`
	Lock           *string `json:"lock,omitempty"`
	Shards         *string `json:"shards,omitempty"`
	Count          int     `json:"count,omitempty"`
	Try            bool    `json:"try,omitempty"`
	Address        string  `json:"address,omitempty"`
	Priority       int     `json:"priority,omitempty"`
	PreemptAfterMs *int64  `json:"preempt_after_ms,omitempty"`
	Proof          string  `json:"proof,omitempty"`
	WaitMs         int64   `json:"wait_ms"`
}

type claimState struct {
	ID             string
	Version        uint64
	RenewWithinMs  int64 `json:"renew_within_ms"`
	Obstacle       string
	ObstacleDetail string `json:"obstacle_detail"`
	Turns          []struct {
		turnID
		Shard         *int
		ValidForMs    *int64 `json:"valid_for_ms"`
		HandoverAsked bool   `json:"handover_asked"`
	}
}

type turnsRequest struct {
	Turns []turnID `json:"turns"`
}

// claim follows docs/reference/clients.md at one member. One goroutine at a time calls step.
type claim struct {
	at       *endpoint
	request  claimRequest
	path     string
	interval time.Duration
	parent   context.Context // Of the turns.

	state   claimState
	turns   map[string]*Turn // Each role's last turn stays here, so that a late answer can't revive it.
	renewAt time.Duration
	opened  time.Duration // When the claim was asked for, until step has taken in that answer.
	silent  atomic.Bool   // Whether the last request timed out.
}

// open makes a claim whose turns derive from parent. It gives up soon after ctx ends.
func open(ctx, parent context.Context, e *endpoint, request claimRequest) (*claim, error) {
	wait := openWait
	if request.Try {
		memberTimeout, err := e.memberTimeout(ctx)
		if err != nil {
			return nil, err
		}
		wait = memberTimeout / 2
	}
	// A claim whose id never arrives would hold others up, so the request outlives ctx for a moment.
	lingering, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-ctx.Done():
			sleep(lingering, grace)
			cancel()
		case <-lingering.Done():
		}
	}()
	request.WaitMs = openWait.Milliseconds()
	c := &claim{at: e, request: request, parent: parent, turns: map[string]*Turn{}}
	// Only the member that opens the claim knows it.
	traced := httptrace.WithClientTrace(lingering, &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) { c.at = e.pinned(info.Conn.RemoteAddr()) },
	})
	// A restarted member has forgotten the proof, so the second attempt sends a new one.
	for attempt := 0; attempt < 2; attempt++ {
		var err error
		sent := now()
		if request.Proof, err = e.proof(lingering, request.Proof); err == nil {
			path := "/v1/claims"
			// This saves a request. A lost answer would hold others up for longer, but a proof rules out a network.
			if request.Lock != nil && request.Proof != "" {
				path += "?renew=true"
			}
			err = e.call(traced, wait+e.config.Timeout, path, request, &c.state)
		}
		switch status := asError(err).Status; {
		case status == http.StatusGone:
			continue
		case status == http.StatusNotFound, err == nil && (c.state.ID == "" || c.state.RenewWithinMs <= 0):
			return nil, &Error{Status: status, Detail: e.address + " serves no clients; is it an older release?"}
		case errors.Is(err, context.Canceled):
			return nil, e.failed(context.DeadlineExceeded)
		case err != nil:
			return nil, err
		}
		c.path, c.interval = "/v1/claims/"+url.PathEscape(c.state.ID), millis(c.state.RenewWithinMs)
		c.opened = sent
		return c, nil
	}
	return nil, e.unavailable("", "the member dropped the new claim")
}

// step renews the claim or waits for news, and returns the turns that have begun.
// After an error, the claim is of no more use.
func (c *claim) step(ctx context.Context) ([]*Turn, error) {
	if opened := c.opened; opened != 0 {
		c.opened = 0
		if begun := c.apply(c.state, opened, true); len(begun) > 0 {
			return begun, nil
		}
	}
	named, offers := turnsRequest{Turns: []turnID{}}, 0
	for _, listed := range c.state.Turns {
		if c.isOffer(listed.turnID) {
			named.Turns = append(named.Turns, listed.turnID)
			offers++
		} else if t := c.turns[listed.Role]; t != nil && t.id == listed.turnID && t.Remaining() > 0 {
			named.Turns = append(named.Turns, t.id)
		}
	}
	var state claimState
	var err error
	sent, timeout := now(), longer(c.interval, timeoutMin)
	wait := c.renewAt - sent
	renews := offers > 0 || wait < time.Millisecond
	if renews {
		err = c.at.call(ctx, timeout, c.path+"/renew", named, &state)
	} else {
		query := fmt.Sprintf("?after=%d&wait_ms=%d", c.state.Version, wait.Milliseconds())
		err = c.at.call(ctx, wait+timeout, c.path+query, nil, &state)
	}
	if err == nil && state.ID != c.state.ID {
		err = c.at.unavailable("", "the answer is not about this claim")
	}
	if err != nil {
		return nil, c.survive(ctx, err)
	}
	c.silent.Store(false)
	hasNews := state.Version > c.state.Version
	begun := c.apply(state, sent, renews)
	// Neither an offer that gets no time nor a proxy that answers early may cause a busy loop.
	if !hasNews && len(begun) == 0 && (offers > 0 || !renews && now()-sent < wait/2) {
		sleep(ctx, pauseMin)
	}
	return begun, nil
}

func (c *claim) isOffer(id turnID) bool {
	last := c.turns[id.Role]
	if c.request.Shards == nil {
		return len(c.turns) == 0
	}
	return last == nil || id.Token > last.id.Token
}

// apply takes in the answer to a request. Time counts from sent, and only a renewal gives any (cl-1).
func (c *claim) apply(state claimState, sent time.Duration, renewed bool) (begun []*Turn) {
	c.state = state
	isListed := make(map[turnID]bool, len(state.Turns))
	for _, listed := range state.Turns {
		isListed[listed.turnID] = true
	}
	for _, t := range c.turns {
		if !isListed[t.id] {
			t.end()
		}
	}
	pause := c.interval
	for _, listed := range state.Turns {
		var deadline time.Duration
		if renewed && listed.ValidForMs != nil {
			deadline = sent + millis(*listed.ValidForMs)
		}
		if deadline > 0 && c.isOffer(listed.turnID) {
			shard := -1
			if listed.Shard != nil {
				shard = *listed.Shard
			}
			c.turns[listed.Role] = newTurn(c.parent, listed.turnID, shard, deadline, c.interval/2)
			begun = append(begun, c.turns[listed.Role])
		}
		if t := c.turns[listed.Role]; t != nil && t.id == listed.turnID {
			t.update(deadline, listed.HandoverAsked)
			// Nobody continues the work of a lock, so its holder finishes.
			if listed.HandoverAsked && c.request.Lock == nil {
				t.askToStop()
			}
			if left := t.Remaining(); left > 0 {
				pause = shorter(pause, (left-t.margin)/2)
			}
		}
	}
	if renewed {
		c.renewAt = shorter(sent+c.interval, now()+longer(pause, pauseMin))
		for _, t := range c.turns {
			t.renewAt.Store(int64(c.renewAt))
		}
	}
	return begun
}

// survive returns nil if the claim should go on after a failed request.
func (c *claim) survive(ctx context.Context, err error) error {
	failure := asError(err)
	if failure.timedOut {
		c.silent.Store(true)
		c.at.avoid(failure)
	}
	if failure.Status == http.StatusGone {
		for _, t := range c.turns {
			t.end()
		}
		return c.at.unavailable(failure.Code, "the member has dropped the claim")
	}
	if ctx.Err() != nil || !c.hasTurn() || failure.Code != "" && !failure.temporary {
		return err
	}
	// Only this member can extend running turns, so stay until their time is up.
	c.renewAt = 0
	sleep(ctx, longer(pauseMin, c.interval/10))
	return nil
}

func (c *claim) hasTurn() bool {
	for _, t := range c.turns {
		if t.Remaining() > 0 {
			return true
		}
	}
	return false
}

// giveBack sends a release or a close. The work must have stopped (cl-3).
func (c *claim) giveBack(verb string, body any) {
	// If this fails, the turns expire by themselves.
	_ = c.at.call(context.Background(), c.interval+longer(c.interval, timeoutMin), c.path+verb, body, &struct{}{})
}

// close ends the claim. All work must have stopped. It waits only for a member that has been answering.
func (c *claim) close(patience time.Duration) {
	closed, done := context.WithCancel(context.Background())
	go func() {
		defer done()
		c.giveBack("/close", struct{}{})
	}()
	if c.silent.Load() {
		patience = openWait
	}
	sleep(closed, patience)
}
