package gms

import (
	"sync"
	"time"
)

// Timers stand still while the machine is suspended, so each turn reads the clock at least this often.
const recheckEvery = 100 * time.Millisecond

var recheck rechecker

// rechecker has one timer for all turns of the process. A timer for each would keep an idle client busy.
type rechecker struct {
	mu    sync.Mutex
	turns []*Turn
}

func (r *rechecker) add(t *Turn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.turns = append(r.turns, t); len(r.turns) == 1 {
		time.AfterFunc(recheckEvery, r.run)
	}
}

func (r *rechecker) run() {
	r.mu.Lock()
	defer r.mu.Unlock()
	running := make([]*Turn, 0, len(r.turns))
	for _, t := range r.turns {
		if t.Remaining() > 0 {
			running = append(running, t)
		}
	}
	if r.turns = running; len(running) > 0 {
		time.AfterFunc(recheckEvery, r.run)
	}
}
