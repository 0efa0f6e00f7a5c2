package gms

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// Turn is the sole right to do a job for a time. It is a context, and it ends in one of two ways:
//
//   - A planned stop: the cluster asks to hand over a role or shard, or the caller's context ends.
//     ShouldStop turns true, and the turn is cancelled after the [Grace] period.
//   - A loss: the cluster ends the turn, or renewals fail until only an eighth of the member timeout is
//     left. ShouldStop turns true, and the turn is cancelled at once.
//
// It is also cancelled when the work returns. Renewals move the turn's own deadline, so Deadline reports
// only that of the caller, and none if there is a grace period.
type Turn struct {
	id      turnID
	shard   int
	ctx     context.Context
	cancel  context.CancelFunc
	margin  time.Duration // How long before its deadline the turn is cancelled.
	renewAt atomic.Int64
	lock    heldLock // Zero for a role or shard.

	stopping  context.Context // Ends no later than ctx.
	askToStop context.CancelFunc

	mu                             sync.Mutex
	deadline                       time.Duration
	timer                          *time.Timer
	killer                         *killTimer
	ended, ranShort, handoverAsked bool
}

type turnID struct {
	Role  string `json:"role"`
	Token uint64 `json:"token"`
}

func newTurn(parent context.Context, id turnID, shard int, deadline, margin time.Duration) *Turn {
	t := &Turn{id: id, shard: shard, deadline: deadline, margin: margin}
	t.derive(parent)
	t.watch()
	recheck.add(t)
	return t
}

// graceful is a parent whose turns have a grace period.
type graceful struct {
	context.Context
	period time.Duration
}

// valuesOf is context.WithoutCancel, which Go 1.19 lacks.
type valuesOf struct{ context.Context }

func (valuesOf) Deadline() (time.Time, bool) { return time.Time{}, false }
func (valuesOf) Done() <-chan struct{}       { return nil }
func (valuesOf) Err() error                  { return nil }

func (t *Turn) derive(parent context.Context) {
	t.stopping, t.askToStop = context.WithCancel(parent)
	t.ctx, t.cancel = t.stopping, t.askToStop
	if gentle, _ := parent.(graceful); gentle.period > 0 {
		ctx, cancel := context.WithCancel(valuesOf{parent})
		// In this order, work that sees the cancellation also sees that it should stop.
		t.ctx, t.cancel = ctx, func() { t.askToStop(); cancel() }
		go func() {
			<-t.stopping.Done()
			sleep(ctx, gentle.period)
			cancel()
		}()
		if outer, ok := parent.Value(nearestTurn{}).(*Turn); ok {
			go t.cancelWith(outer, parent)
		}
	}
}

// nearestTurn is the context key under which every turn gives itself.
type nearestTurn struct{}

// cancelWith ends the grace period with the outer turn, whose next owner may be about to start.
// It waits for the parent too, which the caller may have detached from that turn.
func (t *Turn) cancelWith(outer *Turn, parent context.Context) {
	for _, ctx := range []context.Context{parent, outer.ctx} {
		select {
		case <-ctx.Done():
		case <-t.ctx.Done():
		}
	}
	t.cancel()
}

// ShouldStop reports whether the work should finish its step and return. Once true, it stays true.
func (t *Turn) ShouldStop() bool { t.poll(); return t.stopping.Err() != nil }

// Stopping returns a channel that is closed when ShouldStop turns true.
func (t *Turn) Stopping() <-chan struct{} { t.poll(); return t.stopping.Done() }

// Guard returns a copy of ctx that is also cancelled with the turn, and reads the clock as the turn does.
//
// A context that is only derived from the turn, such as errgroup's, hears of a loss from a timer. After
// a freeze, the work may run before that timer does. The same holds for contexts derived from the result,
// so call Guard last. Call cancel when the work that uses the result is done.
func (t *Turn) Guard(ctx context.Context) (guarded context.Context, cancel context.CancelFunc) {
	ctx, cancel = context.WithCancel(ctx)
	go func() {
		select {
		case <-t.ctx.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	return &guard{ctx, t, cancel}, cancel
}

type guard struct {
	context.Context
	turn   *Turn
	cancel context.CancelFunc
}

func (g *guard) Done() <-chan struct{} { g.poll(); return g.Context.Done() }
func (g *guard) Err() error            { g.poll(); return g.Context.Err() }

func (g *guard) poll() {
	if g.turn.Err() != nil {
		g.cancel()
	}
}

// Token is the fencing token, which is larger in each later turn. Send it with every write.
func (t *Turn) Token() uint64 { return t.id.Token }

// Name is the name of the role or lock. A shard's name is GROUP/NUMBER.
func (t *Turn) Name() string { return t.id.Role }

// Shard is the shard's number from 0, or -1 for a role or lock.
func (t *Turn) Shard() int { return t.shard }

// Remaining is the time until work must have stopped, unless the turn is renewed.
// Once it is zero, it stays zero.
func (t *Turn) Remaining() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.check()
}

// HandoverAsked reports whether the cluster waits for this turn. Renewals go on until the work returns.
func (t *Turn) HandoverAsked() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.handoverAsked
}

// Done implements context.Context. Like Err, it reads the clock, so it is right just after a freeze.
func (t *Turn) Done() <-chan struct{} { t.poll(); return t.ctx.Done() }

// Err implements context.Context.
func (t *Turn) Err() error { t.poll(); return t.ctx.Err() }

// Deadline implements context.Context.
func (t *Turn) Deadline() (time.Time, bool) { return t.ctx.Deadline() }

// Value implements context.Context.
func (t *Turn) Value(key any) any {
	if key == (nearestTurn{}) || t.lock != (heldLock{}) && key == t.lock {
		return t
	}
	return t.ctx.Value(key)
}

func (t *Turn) String() string { return fmt.Sprintf("%q with token %d", t.id.Role, t.id.Token) }

// poll reads the clock, and lets a renewal that is due go first. Go has no priorities, so each step of a
// request would otherwise wait 10 ms for every goroutine that computes.
func (t *Turn) poll() {
	isDue := func() bool { return t.Remaining() > 0 && t.ctx.Err() == nil && now() > time.Duration(t.renewAt.Load()) }
	if began := now(); isDue() {
		runtime.Gosched()
		// Only a long queue is a reason to pause. A slow member is none.
		for isCrowded := now()-began > 2*pauseMin; isDue() && isCrowded && now()-began < 4*t.margin; {
			time.Sleep(pauseMin)
		}
	}
}

// check cancels the turn if its time is short, and returns the time left. The caller holds mu.
func (t *Turn) check() time.Duration {
	left := t.deadline - now()
	if t.ended = t.ended || left <= 0; t.ended {
		left = 0
	}
	if left <= t.margin {
		t.ranShort = true
		t.cancel()
	}
	return left
}

func (t *Turn) watch() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if left := t.check(); !t.ranShort {
		t.timer = time.AfterFunc(left-t.margin, t.watch)
	}
}

// update applies an answer. An expired turn stays expired (cl-2).
func (t *Turn) update(deadline time.Duration, handoverAsked bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.check() > 0 {
		t.deadline = longer(t.deadline, deadline)
		if t.killer != nil {
			t.killer.set(t.deadline)
		}
	}
	t.handoverAsked = t.handoverAsked || handoverAsked
}

// setKiller replaces the timer that follows the deadline. A turn that ends early leaves it running,
// because the work may not have noticed, and no other owner starts within the time that was given (cl-3).
func (t *Turn) setKiller(killer *killTimer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.killer != nil {
		t.killer.delete()
	}
	if t.killer = killer; killer != nil {
		killer.set(t.deadline)
	}
}

// end reports whether the turn was intact until now. Work that was cancelled for lack of time may be
// half done, even if it stopped in time.
func (t *Turn) end() (intact bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.check()
	intact, t.ended = !t.ranShort, true
	t.check()
	if t.timer != nil {
		t.timer.Stop()
	}
	return intact
}
