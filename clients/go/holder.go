package gms

import (
	"context"
	"runtime"
	"strings"
)

// heldLock is the context key under which a lock's turn gives itself.
type heldLock struct {
	client *Client
	name   string
}

// holder is a goroutine that calls Lock. It lets a nested call fail instead of waiting for ever.
type holder struct {
	lock      heldLock
	goroutine string
}

// goroutine returns "goroutine N". Go has no other way to recognize a call that passes the outer context.
func goroutine() string {
	var stack [40]byte
	id, _, _ := strings.Cut(string(stack[:runtime.Stack(stack[:], false)]), " [")
	return id
}

// holds is certain: only the return of this goroutine's work releases the lock.
func (h holder) holds() bool {
	own, _ := h.lock.client.holders.Load(h)
	return isRunning(own)
}

// seemsNested is a guess: the holder may return without waiting for this goroutine.
func (h holder) seemsNested(ctx context.Context) bool {
	// A context that was detached from the turn may wait for its end, with or without a time limit.
	_, hasLimit := ctx.Deadline()
	return ctx.Done() != nil && !hasLimit && isRunning(ctx.Value(h.lock))
}

func isRunning(turn any) bool {
	t, ok := turn.(*Turn)
	return ok && t.Remaining() > 0
}

func (h holder) take(t *Turn) (leave func()) {
	t.lock = h.lock
	h.lock.client.holders.Store(h, t)
	return func() { h.lock.client.holders.Delete(h) }
}
