package gms

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync"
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
		Secret        string
		ValidForMs    *int64 `json:"valid_for_ms"`
		HandoverAsked bool   `json:"handover_asked"`
	}
}

func (s claimState) isBlocked() bool { return s.Obstacle != "" && len(s.Turns) == 0 }

type turnsRequest struct {
	Turns []turnID `json:"turns"`
}

// claim follows docs/reference/clients.md at one member. One goroutine at a time calls step.
type claim struct {
	client   *Client
	session  *session
	at       *endpoint
	request  claimRequest
	id, path string
	interval time.Duration
	parent   context.Context // Of the turns.
	opened   time.Duration   // When the claim was asked for.
	silent   atomic.Bool     // Whether the last request timed out.
	failed   atomic.Bool     // Whether the work of a role has failed.

	hasStepped, hasJoined bool          // Only step uses these.
	news                  chan struct{} // The session has applied an answer.
	dismissed             chan error    // The session renews this claim no more.

	returning sync.Mutex // Held while shards are released.

	mu      sync.Mutex
	state   claimState
	turns   map[string]*Turn  // Each role's last turn stays here, so that a late answer can't revive it.
	begun   []*Turn           // Those that step has yet to return.
	secrets map[turnID]string // Of the turns and offers that were not given back.
	renewAt time.Duration
	stopped []turnID // The shards for the next release.
}

// open makes a claim whose turns derive from parent. It gives up soon after ctx ends.
func open(ctx, parent context.Context, client *Client, e *endpoint, request claimRequest) (*claim, error) {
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
	c := &claim{
		client: client, at: e, request: request, parent: parent,
		turns: map[string]*Turn{}, secrets: map[turnID]string{},
		news: make(chan struct{}, 1), dismissed: make(chan error, 1),
	}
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
			return nil, &Error{Status: status, Detail: e.address + " serves no clients; is this a member?"}
		case errors.Is(err, context.Canceled):
			return nil, e.failed(context.DeadlineExceeded)
		case err != nil:
			return nil, err
		}
		c.path, c.interval = "/v1/claims/"+url.PathEscape(c.state.ID), millis(c.state.RenewWithinMs)
		c.id, c.opened, c.session = c.state.ID, sent, client.sessionAt(c.at)
		c.session.add(c)
		return c, nil
	}
	return nil, e.unavailable("", "the member dropped the new claim")
}

// step renews the claim or waits for news, and returns the turns that have begun.
// After an error, the claim is of no more use.
func (c *claim) step(ctx context.Context) ([]*Turn, error) {
	if !c.hasStepped {
		c.hasStepped = true
		c.apply(c.current(), c.opened, true)
		c.planRenewal(c.opened)
		if begun := c.takeBegun(); len(begun) > 0 {
			return begun, nil
		}
	}
	named, hasOffer, _ := c.named()
	sent, wait, version := now(), c.untilRenewal(), c.current().Version
	renews := hasOffer || wait < time.Millisecond
	// Most locks are gone before joining would pay.
	if !c.hasJoined && !renews && (c.request.Lock == nil || sent > c.opened+c.interval) {
		c.hasJoined = c.session.join(c)
	}
	if c.hasJoined {
		return c.follow(ctx)
	}
	var state claimState
	var err error
	if renews {
		err = c.at.call(ctx, c.timeout(), c.path+"/renew", turnsRequest{named}, &state)
	} else {
		query := fmt.Sprintf("?after=%d&wait_ms=%d", version, wait.Milliseconds())
		err = c.at.call(ctx, wait+c.timeout(), c.path+query, nil, &state)
	}
	if err == nil && state.ID != c.id {
		err = c.at.unavailable("", "the answer is not about this claim")
	}
	if err != nil && ctx.Err() != nil {
		return nil, err
	} else if err != nil {
		if err = c.survive(err); err == nil {
			sleep(ctx, longer(pauseMin, c.interval/10))
		}
		return nil, err
	}
	c.silent.Store(false)
	c.apply(state, sent, renews)
	if renews {
		c.planRenewal(sent)
	}
	begun := c.takeBegun()
	// Neither an offer that gets no time nor a proxy that answers early may cause a busy loop.
	if state.Version <= version && len(begun) == 0 && (hasOffer || !renews && now()-sent < wait/2) {
		sleep(ctx, pauseMin)
	}
	return begun, nil
}

// follow waits while the session renews the claim.
func (c *claim) follow(ctx context.Context) ([]*Turn, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-c.news:
	case err := <-c.dismissed:
		if c.hasJoined = false; err != nil {
			return nil, err
		}
		c.renewNext()
	}
	return c.takeBegun(), nil
}

func (c *claim) announce() {
	select {
	case c.news <- struct{}{}:
	default:
	}
}

func (c *claim) timeout() time.Duration { return longer(c.interval, timeoutMin) }

func (c *claim) current() claimState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

func (c *claim) takeBegun() (begun []*Turn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	begun, c.begun = c.begun, nil
	return begun
}

// named returns the offers and running turns, and whether the last answer left one of them without time.
func (c *claim) named() (named []turnID, hasOffer, lacksTime bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	named = []turnID{}
	for _, listed := range c.state.Turns {
		t, isOffer := c.turns[listed.Role], c.isOffer(listed.turnID)
		if isOffer || t != nil && t.id == listed.turnID && t.Remaining() > 0 {
			named = append(named, listed.turnID)
			hasOffer, lacksTime = hasOffer || isOffer, lacksTime || listed.ValidForMs == nil
		}
	}
	return named, hasOffer, lacksTime
}

func (c *claim) isOffer(id turnID) bool {
	last := c.turns[id.Role]
	if c.request.Shards == nil {
		return len(c.turns) == 0
	}
	return last == nil || id.Token > last.id.Token
}

// apply takes in the answer to a request. Time counts from sent, and only a renewal gives any (cl-1).
func (c *claim) apply(state claimState, sent time.Duration, renewed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state = state
	isListed := make(map[turnID]bool, len(state.Turns))
	for _, listed := range state.Turns {
		isListed[listed.turnID] = true
		if listed.Secret != "" && c.isOffer(listed.turnID) {
			c.secrets[listed.turnID] = listed.Secret
		}
	}
	for _, t := range c.turns {
		if !isListed[t.id] {
			t.end()
		}
	}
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
			c.begun = append(c.begun, c.turns[listed.Role])
		}
		if t := c.turns[listed.Role]; t != nil && t.id == listed.turnID {
			t.update(deadline, listed.HandoverAsked)
			// Nobody continues the work of a lock, so its holder finishes.
			if listed.HandoverAsked && c.request.Lock == nil {
				t.askToStop()
			}
		}
	}
}

// extend gives more time to the turns that got some when the session last showed this claim.
func (c *claim) extend(deadline time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, listed := range c.state.Turns {
		if t := c.turns[listed.Role]; t != nil && t.id == listed.turnID && listed.ValidForMs != nil {
			t.update(deadline, false)
		}
	}
}

// planRenewal sets the time of the next renewal, given that of the last.
func (c *claim) planRenewal(last time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pause := c.interval
	for _, t := range c.turns {
		if left := t.Remaining(); left > 0 {
			pause = shorter(pause, (left-t.margin)/2)
		}
	}
	c.renewAt = shorter(last+c.interval, now()+longer(pause, pauseMin))
	for _, t := range c.turns {
		t.renewAt.Store(int64(c.renewAt))
	}
}

func (c *claim) renewNext() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.renewAt = 0
}

func (c *claim) untilRenewal() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.renewAt - now()
}

// survive returns nil if the claim should go on after a failed request.
func (c *claim) survive(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	failure := asError(err)
	if failure.timedOut {
		c.silent.Store(true)
		c.at.avoid(failure)
	}
	if failure.Status == http.StatusGone {
		dropped := c.at.unavailable(failure.Code, "the member has dropped the claim")
		// A lock's caller gets an error instead.
		if c.hasTurn() && c.request.Lock == nil {
			go c.client.warnOfOutage(dropped, true)
		}
		for _, t := range c.turns {
			t.end()
		}
		return dropped
	}
	if !c.hasTurn() || failure.Code != "" && !failure.temporary {
		return err
	}
	// Only this member can extend running turns, so stay until their time is up.
	c.renewAt = 0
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

// isSpent reports whether the one turn of a role's or lock's claim is over.
func (c *claim) isSpent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.request.Shards == nil && len(c.turns) > 0 && !c.hasTurn()
}

// returnShard releases a shard, together with all that stop while an earlier release is under way.
// Each release makes the member list all turns again, so single ones would cost their square.
func (c *claim) returnShard(t *Turn) {
	c.mu.Lock()
	c.stopped = append(c.stopped, t.id)
	c.mu.Unlock()
	c.returning.Lock()
	defer c.returning.Unlock()
	c.mu.Lock()
	turns := c.stopped
	c.stopped = nil
	c.mu.Unlock()
	if turns != nil {
		c.giveBack(turns)
	}
}

// giveBack releases turns, or closes the claim if that is nil. The work must have stopped (cl-3).
func (c *claim) giveBack(turns []turnID) {
	verb, body := "/close", any(struct{}{})
	if turns != nil {
		verb, body = "/release", turnsRequest{turns}
	}
	if c.failed.Load() && !c.silent.Load() {
		// Otherwise the cluster would take the role as finished, and not miss it.
		_ = c.at.call(context.Background(), c.interval/2, c.path+"/report", map[string]bool{"failing": true}, &struct{}{})
	}
	var answer struct {
		UnknownClaim bool `json:"unknown_claim"`
	}
	err := c.at.call(context.Background(), c.interval+c.timeout(), c.path+verb, body, &answer)
	if stopped := c.takeSecrets(turns); len(stopped) > 0 && (err != nil || answer.UnknownClaim) {
		// The program may exit next.
		<-c.client.releaseAnywhere(stopped)
	}
}

// takeSecrets removes the secrets of these turns, or all if that is nil.
func (c *claim) takeSecrets(turns []turnID) (stopped []stoppedTurn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if turns == nil {
		for id := range c.secrets {
			turns = append(turns, id)
		}
	}
	for _, id := range turns {
		if secret, ok := c.secrets[id]; ok {
			stopped = append(stopped, stoppedTurn{id, secret, now() + 5*c.interval})
			delete(c.secrets, id)
		}
	}
	return stopped
}

// abandon ends the turns and their renewals. Unless close follows, the claim expires.
func (c *claim) abandon() {
	c.session.remove(c)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.turns {
		t.end()
	}
}

// close ends the claim. All work must have stopped. It waits only for a member that has been answering.
func (c *claim) close(patience time.Duration) {
	c.abandon()
	closed, done := context.WithCancel(context.Background())
	go func() {
		defer done()
		c.giveBack(nil)
	}()
	if c.silent.Load() {
		patience = openWait
	}
	sleep(closed, patience)
}
