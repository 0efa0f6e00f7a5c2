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

func (h holder) holds(ctx context.Context) bool {
	own, _ := h.lock.client.holders.Load(h)
	var inherited any
	// A context that was detached from the turn may wait for its end, with or without a time limit.
	if _, hasLimit := ctx.Deadline(); ctx.Done() != nil && !hasLimit {
		inherited = ctx.Value(h.lock)
	}
	for _, found := range []any{own, inherited} {
		if t, ok := found.(*Turn); ok && t.Remaining() > 0 {
			return true
		}
	}
	return false
}

func (h holder) take(t *Turn) (leave func()) {
	t.lock = h.lock
	h.lock.client.holders.Store(h, t)
	return func() { h.lock.client.holders.Delete(h) }
}
