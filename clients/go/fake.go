package gms

import (
	"context"
	"math"
	"strconv"
	"strings"
	"time"
)

// FakeTurn lets a unit test run work without a member. Pass its Turn to the work.
type FakeTurn struct{ *Turn }

// NewFakeTurn returns a turn that lasts until the test calls End. A name such as "mail/3" makes it a shard's.
func NewFakeTurn(name string, token uint64) *FakeTurn {
	const year = 365 * 24 * time.Hour
	t := &Turn{id: turnID{name, token}, shard: -1, deadline: now() + year}
	if slash := strings.LastIndex(name, "/"); slash > 0 {
		if shard, err := strconv.ParseUint(name[slash+1:], 10, 16); err == nil {
			t.shard = int(shard)
		}
	}
	t.renewAt.Store(math.MaxInt64)
	t.derive(graceful{context.Background(), year})
	return &FakeTurn{t}
}

// HandOver asks the work to stop, as a move does. The grace period lasts until End.
func (f *FakeTurn) HandOver() {
	f.update(0, true)
	f.askToStop()
}

// End cancels the turn, as a loss does.
func (f *FakeTurn) End() { f.end() }
