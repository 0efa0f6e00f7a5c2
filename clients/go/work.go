package gms

import (
	"context"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"
)

// Most locks are released sooner than this, which saves them a poll and a second connection.
const firstPollDelay = 50 * time.Millisecond

// The least time between two starts of the work for one role or shard. Each turn costs the cluster views.
const pace = 100 * time.Millisecond

// An Option adjusts a call of Role, Lock or Shards.
type Option func(*candidacy)

// Address publishes an address with each turn, for [Client.Owner].
func Address(address string) Option { return func(c *candidacy) { c.request.Address = address } }

// Priority ranks a candidate for a role. A free role goes to the highest. The default is 0.
func Priority(priority int) Option { return func(c *candidacy) { c.request.Priority = priority } }

// PreemptAfter has a role's owner with a lower priority asked to hand over, after waiting for d.
func PreemptAfter(d time.Duration) Option {
	ms := d.Milliseconds()
	return func(c *candidacy) { c.request.PreemptAfterMs = &ms }
}

// Timeout limits the wait for a lock. Unlike a deadline of the context, it does not limit the work.
// With zero or less, Lock does not wait.
func Timeout(d time.Duration) Option {
	return func(c *candidacy) { c.timeout, c.request.Try = &d, d <= 0 }
}

// Grace lets the work finish its step at a planned stop. [Turn.ShouldStop] turns true at once, but the
// turn is cancelled only after d. A lost turn has no grace period. The default is 0.
// If the caller's context derives from another turn, the period ends when that turn is cancelled.
func Grace(d time.Duration) Option { return func(c *candidacy) { c.grace = d } }

// KillIfLate has the kernel kill this process with SIGKILL if a turn runs out before its work has
// returned. That also works while the process is frozen, and after a panic that the caller recovers.
// Child processes are not killed. The call fails outside Linux, and in process 1 of a container.
func KillIfLate() Option { return func(c *candidacy) { c.killIfLate = true } }

// Role calls work in each turn that this client gets, and releases the turn when work returns.
// It waits out any outage. It returns the error of ctx, of work, or of a refused request, but never nil.
// If the turn was handed over or lost, an error of work is only logged, and the client stays a candidate.
// Work starts at most ten times a second.
func (c *Client) Role(ctx context.Context, name string, work func(*Turn) error, options ...Option) error {
	candidate, err := c.candidacy("role", name, claimRequest{Role: &name}, work, options)
	for err == nil {
		var began time.Duration
		err = candidate.hold(ctx, ctx, func(t *Turn) error {
			began = now()
			return candidate.outcome(ctx, t, candidate.run(t))
		})
		if err == nil {
			sleep(ctx, began+pace-now())
		}
	}
	return err
}

// Lock waits for a lock, calls work, and releases the lock when work returns.
// It returns the error of work, or ErrTurnLost if the lock ran out first.
// After a [Timeout] it returns ErrHeld, or ErrUnavailable if no member could give locks.
//
// Locks are not reentrant. Without a Timeout, Lock fails if this goroutine holds the lock. If ctx
// derives from the holder's turn and has no deadline, Lock waits, and the client warns once.
func (c *Client) Lock(ctx context.Context, name string, work func(*Turn) error, options ...Option) error {
	candidate, err := c.candidacy("lock", name, claimRequest{Lock: &name}, work, options)
	if err != nil {
		return err
	}
	me := holder{heldLock{c, name}, goroutine()}
	if candidate.timeout == nil && me.holds() {
		return &Error{Detail: candidate.name + " is not reentrant, and the caller holds it"}
	}
	if candidate.timeout == nil && me.seemsNested(ctx) && !c.warnedOfNesting.Swap(true) {
		c.config.Logf("gms: %s is not reentrant, and the caller seems to hold it: waiting for its release", candidate.name)
	}
	wait := ctx
	if candidate.timeout != nil && !candidate.request.Try {
		var cancel context.CancelFunc
		wait, cancel = context.WithTimeout(ctx, *candidate.timeout)
		defer cancel()
	}
	return candidate.hold(ctx, wait, func(t *Turn) error {
		defer me.take(t)()
		err := candidate.run(t)
		if t.end() {
			return err
		}
		return &lostError{t.String(), err}
	})
}

// TryLock is Lock without waiting. It returns ErrHeld if somebody has the lock.
func (c *Client) TryLock(ctx context.Context, name string, work func(*Turn) error) error {
	return c.Lock(ctx, name, work, Timeout(0))
}

// run calls the work, under the kernel's timer if the caller asked for one.
func (c *candidacy) run(t *Turn) error {
	if !c.killIfLate {
		return c.work(t)
	}
	killer, err := newKillTimer()
	if err != nil {
		return &Error{Detail: c.name + ": " + err.Error()}
	}
	t.setKiller(killer)
	err = c.work(t)
	// Not deferred, because after a panic the work's goroutines may still run.
	t.setKiller(nil)
	return err
}

// outcome drops the error of work that was told to stop. A killed command or a closed server
// reports its stop with an error of its own, which nothing tells from a failure.
func (c *candidacy) outcome(ctx context.Context, t *Turn, err error) error {
	switch {
	case err == nil || !t.ShouldStop():
		return err
	case errors.Is(err, context.Canceled):
		return nil
	case ctx.Err() != nil:
		// The candidacy ends anyway, so the caller can have the error.
		return err
	}
	c.client.config.Logf("gms: the work of %v stopped with an error: %s", t, escape(err.Error()))
	return nil
}

// candidacy waits for turns at whichever member can give them.
type candidacy struct {
	client     *Client
	name       string
	request    claimRequest
	timeout    *time.Duration
	outage     error // Why no member gives turns at present.
	warned     bool
	startsSeen int

	work       func(*Turn) error
	grace      time.Duration
	killIfLate bool
}

func (c *Client) candidacy(kind, name string, r claimRequest, work func(*Turn) error, options []Option) (*candidacy, error) {
	candidate := &candidacy{client: c, name: fmt.Sprintf("%s %q", kind, name), request: r, work: work}
	for _, option := range options {
		option(candidate)
	}
	var problem string
	switch r := candidate.request; {
	case work == nil:
		problem = "the work is nil"
	case !utf8.ValidString(name):
		// The JSON encoder would turn different names into the same one.
		problem = "the name is not UTF-8"
	case candidate.timeout != nil && r.Lock == nil:
		problem = "only a lock takes a Timeout"
	case r.PreemptAfterMs != nil && *r.PreemptAfterMs < 0:
		problem = "PreemptAfter is negative"
	case candidate.grace < 0:
		problem = "Grace is negative"
	case r.Shards != nil && r.Count < 1:
		problem = fmt.Sprintf("the number of shards must be at least 1, not %d", r.Count)
	case candidate.killIfLate:
		// Fail now. The first turn may come months later, when the owner has died.
		killer, err := newKillTimer()
		if err == nil {
			killer.delete()
			return candidate, nil
		}
		problem = err.Error()
	default:
		return candidate, nil
	}
	return nil, &Error{Detail: candidate.name + ": " + problem}
}

// hold waits for one turn until wait ends, and keeps it while work runs on this goroutine.
func (c *candidacy) hold(ctx, wait context.Context, work func(*Turn) error) error {
	held, turns, err := c.await(ctx, wait)
	if err != nil {
		return err
	}
	t := turns[0]
	// Renewals outlive ctx, because the work needs the turn until it has stopped.
	renewing, stop := context.WithCancel(context.Background())
	renewer := time.AfterFunc(shorter(firstPollDelay, held.untilRenewal()), func() {
		for t.Remaining() > 0 {
			if _, err := held.step(renewing); err != nil {
				return
			}
		}
	})
	returned := false
	defer func() {
		held.abandon()
		renewer.Stop()
		// After a panic or Goexit, the work's goroutines may be in the middle of a step, so the turn expires.
		if returned {
			held.close(held.interval + grace)
		}
		stop()
	}()
	err = work(t)
	returned = true
	held.failed.Store(err != nil && c.request.Role != nil && ctx.Err() == nil)
	return err
}

// await returns a claim with its first turns, which derive from ctx. It gives up when wait ends.
func (c *candidacy) await(ctx, wait context.Context) (held *claim, turns []*Turn, err error) {
	ask := func(e *endpoint) (err error) {
		if held, err = open(wait, graceful{ctx, c.grace}, c.client, e, c.request); err != nil {
			return err
		}
		if turns, err = c.firstTurns(wait, held); err != nil {
			held.close(grace)
		}
		return err
	}
	if c.request.Try {
		err = c.client.askAny(wait, nil, ask)
	} else {
		err = c.client.retry(wait, nil, c.note, ask)
	}
	switch {
	case err == nil:
		c.note(nil)
	case ctx.Err() != nil:
		err = ctx.Err()
	case err == wait.Err() && c.outage != nil:
		err = c.outage
	case err == wait.Err():
		err = &Error{Code: "held", Detail: fmt.Sprintf("did not get %s within %v", c.name, *c.timeout)}
	}
	return held, turns, err
}

func (c *candidacy) firstTurns(wait context.Context, held *claim) ([]*Turn, error) {
	for {
		state := held.current()
		if code := state.Obstacle; state.isBlocked() {
			obstacle := held.at.unavailable(code, code+": "+state.ObstacleDetail)
			// Another member would say the same about these two, and moving costs the place in the queue.
			stays := code == "undecided" || code == "schedule_conflict"
			if code == "starting" {
				// After one round, the whole cluster starts, and each move would cost it two views.
				c.startsSeen++
				stays = c.startsSeen > len(c.client.endpoints)
			}
			if len(c.client.endpoints) > 1 && !stays {
				return nil, obstacle
			}
			c.note(obstacle)
		} else {
			c.note(nil)
		}
		if wait.Err() != nil {
			return nil, wait.Err()
		} else if c.request.Try && len(state.Turns) == 0 {
			return nil, held.at.unavailable("", "the member took its offer back")
		}
		turns, err := held.step(wait)
		if err == nil && len(turns) > 0 && c.request.Shards == nil && turns[0].ShouldStop() {
			turns[0].end()
			return nil, held.at.unavailable("", "the turn was over before it began")
		} else if err != nil || len(turns) > 0 {
			return turns, err
		}
	}
}

// note warns once of each outage.
func (c *candidacy) note(outage error) {
	c.outage = outage
	switch failure := asError(outage); {
	case outage == nil:
		c.warned, c.startsSeen = false, 0
	case failure.Code == "starting" || failure.Code == "undecided":
		// Every member is starting at first, and every free lock is undecided for a moment.
	case failure.Code != "schedule_conflict":
		c.client.warnOfOutage(failure, !c.warned)
		c.warned = true
	case !c.warned:
		c.client.config.Logf("gms: %s waits for a member: %s", c.name, escape(failure.Detail))
		c.warned = true
	}
}
