package gms

import (
	"errors"
	"fmt"
	"net"
	"sync"
)

// account keeps a client to the account that first answered at an address.
//
// While a member is down, any user of its host may listen on its port. That user would get the
// client's secret, and could hand out false lists and turns. So before a new connection to this host
// carries anything, the client asks the kernel who owns the listener. The first owner is remembered,
// and only it and root are accepted.
//
// Another host, a NAT rule or another system shows no owner, and is not checked. But a program can
// hide by closing its listener after it has accepted. So a loopback address that had an owner must
// still have one.
type account struct {
	mutex   sync.Mutex
	isKnown bool
	uid     uint32
	// The stranger that was last reported, or 0. Root is never a stranger.
	reported uint32
}

// check fails if nothing may be sent on this new connection to e.
func (a *account) check(conn net.Conn, e *endpoint) error {
	peer, isTCP := conn.RemoteAddr().(*net.TCPAddr)
	own, hasOwn := conn.LocalAddr().(*net.TCPAddr)
	if !isTCP || !hasOwn {
		return nil
	}
	if !peer.IP.IsLoopback() && !peer.IP.Equal(own.IP) {
		return nil
	}
	uid, isFound := listenerUID(peer)
	warning, err := a.admit(uid, isFound, peer.IP.IsLoopback())
	// The warning of the outage may be long past, or never come if another address works.
	if warning != "" {
		e.config.Logf("gms: %s: %s", escape(e.address), warning)
	}
	return err
}

// admit judges the result of a lookup. It returns a warning for the first refusal of a stranger.
func (a *account) admit(uid uint32, isFound, isLoopback bool) (warning string, err error) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	switch {
	case !isFound && isLoopback && a.isKnown:
		return "", errors.New("the program that took the connection no longer listens")
	case !isFound:
		return "", nil
	case !a.isKnown || uid == a.uid || uid == 0:
		if !a.isKnown {
			a.isKnown = true
			a.uid = uid
		}
		a.reported = 0
		return "", nil
	case uid != a.reported:
		a.reported = uid
		warning = fmt.Sprintf("the user with uid %d listens there now, and not the one with uid %d that "+
			"answered first: stop that program, or restart this one", uid, a.uid)
	}
	return warning, fmt.Errorf("another user (uid %d) listens there now", uid)
}
