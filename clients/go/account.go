package gms

import (
	"errors"
	"fmt"
	"net"
	"os"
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
//
// A new client has no first account to go by. So at the default address, which nobody has asked for,
// root refuses the accounts that people log in to. A user's trial would otherwise hand out root's turns.
type account struct {
	isDefault bool

	mutex   sync.Mutex
	isKnown bool
	uid     uint32
	// The stranger that was last reported, or 0. Root is never a stranger.
	reported uint32
}

var errHides = errors.New("the program that took the connection no longer listens")

// check fails if nothing may be sent on this new connection to e.
func (a *account) check(conn net.Conn, e *endpoint) error {
	if socket, isUnix := conn.(*net.UnixConn); isUnix {
		if uid, isFound := peerUID(socket); isFound {
			return a.admit(uid, e)
		}
		return nil
	}
	peer, isTCP := conn.RemoteAddr().(*net.TCPAddr)
	own, hasOwn := conn.LocalAddr().(*net.TCPAddr)
	if !isTCP || !hasOwn {
		return nil
	}
	if !peer.IP.IsLoopback() && !peer.IP.Equal(own.IP) {
		return nil
	}
	if uid, isFound := ownerUID(peer, &net.TCPAddr{}); isFound {
		return a.admit(uid, e)
	}
	a.mutex.Lock()
	hadOwner := a.isKnown && peer.IP.IsLoopback()
	a.mutex.Unlock()
	if hadOwner {
		return errHides
	}
	if a.refusesLogins() {
		// Behind a NAT rule, this host lacks the other end of the connection too.
		if _, endsHere := ownerUID(peer, own); endsHere {
			return errHides
		}
	}
	return nil
}

func (a *account) refusesLogins() bool { return a.isDefault && os.Geteuid() == 0 }

// isService reports a system's account, one of systemd's DynamicUser=, an image's nonroot, or nobody.
func isService(uid uint32) bool { return uid < 1000 || (61184 <= uid && uid <= 65534) }

// admit fails for a stranger, and warns of its first refusal.
func (a *account) admit(uid uint32, e *endpoint) error {
	objection, isNew := a.judge(uid)
	if objection == "" {
		return nil
	}
	// The warning of the outage may be long past, or never come if another address works.
	if isNew {
		e.config.Logf("gms: %s: the user with uid %d %s", escape(e.address), uid, objection)
	}
	return fmt.Errorf("another user (uid %d) listens there now", uid)
}

func (a *account) judge(uid uint32) (objection string, isNew bool) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	switch {
	case a.refusesLogins() && !isService(uid):
		objection = "listens there, and root trusts no login account by default: " +
			"stop that program, or name the address in GMS_AT"
	case !a.isKnown:
		a.isKnown = true
		a.uid = uid
	case uid != a.uid && uid != 0:
		objection = fmt.Sprintf("listens there now, and not the one with uid %d that answered first: "+
			"stop that program, or restart this one", a.uid)
	}
	if objection == "" {
		a.reported = 0
		return "", false
	}
	isNew = uid != a.reported
	a.reported = uid
	return objection, isNew
}
