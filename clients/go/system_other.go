//go:build !linux

package gms

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

var clock = struct {
	sync.Mutex
	read  time.Time
	total time.Duration
}{read: time.Now()}

// now advances by the larger step of two clocks: the monotonic one may stop in suspend, and the wall
// clock may be set back (cl-1).
func now() time.Duration {
	clock.Lock()
	defer clock.Unlock()
	read := time.Now()
	step := read.Sub(clock.read)
	// Taking every tiny difference would make this clock run fast.
	if wall := read.Round(0).Sub(clock.read.Round(0)); wall > step+pauseMin {
		step = wall
	}
	clock.read, clock.total = read, clock.total+step
	return clock.total
}

// proof returns no id, because proof of death needs Linux.
func (e *endpoint) proof(context.Context, string) (string, error) { return "", nil }

// These find no owner, because the lookups need Linux.
func ownerUID(_, _ *net.TCPAddr) (uid uint32, isFound bool) { return 0, false }
func peerUID(*net.UnixConn) (uid uint32, isFound bool)      { return 0, false }

type killTimer struct{}

func newKillTimer() (*killTimer, error) { return nil, errors.New("KillIfLate needs Linux") }
func (*killTimer) set(time.Duration)    {}
func (*killTimer) delete()              {}
