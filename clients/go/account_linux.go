package gms

import (
	"encoding/binary"
	"net"
	"syscall"
	"unsafe"
)

const (
	sockDiagByFamily  = 20
	stateListening    = 1 << 10
	loopbackInterface = 1
	noCookie          = ^uint32(0)
)

// diagRequest is nlmsghdr and inet_diag_req_v2 of sock_diag(7).
type diagRequest struct {
	header           syscall.NlMsghdr
	family, protocol uint8
	_                [2]byte
	states           uint32
	port, remotePort [2]byte
	ip, remoteIP     [16]byte
	device           uint32
	cookie           [2]uint32
}

// diagAnswer is nlmsghdr and inet_diag_msg, up to the uid.
type diagAnswer struct {
	header syscall.NlMsghdr
	_      [64]byte
	uid    uint32
}

// peerUID returns who listens at the other end of a Unix socket.
func peerUID(conn *net.UnixConn) (uid uint32, isFound bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, false
	}
	err = raw.Control(func(fd uintptr) {
		if peer, err := syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED); err == nil {
			uid, isFound = peer.Uid, true
		}
	})
	return uid, isFound && err == nil
}

// ownerUID returns who owns the socket at an address of this host. With a zero remote end, the kernel
// chooses a listener as it does for a connection, so it also finds one on a wildcard.
func ownerUID(at, remote *net.TCPAddr) (uid uint32, isFound bool) {
	request := diagRequest{family: syscall.AF_INET6, protocol: syscall.IPPROTO_TCP, states: stateListening}
	request.header = syscall.NlMsghdr{Len: uint32(unsafe.Sizeof(request)), Type: sockDiagByFamily, Flags: syscall.NLM_F_REQUEST}
	request.cookie = [2]uint32{noCookie, noCookie}
	binary.BigEndian.PutUint16(request.port[:], uint16(at.Port))
	binary.BigEndian.PutUint16(request.remotePort[:], uint16(remote.Port))
	if ip := at.IP.To4(); ip != nil {
		request.family = syscall.AF_INET
		copy(request.ip[:], ip)
		copy(request.remoteIP[:], remote.IP.To4())
	} else {
		copy(request.ip[:], at.IP)
		copy(request.remoteIP[:], remote.IP)
	}
	// A listener that is bound to an interface is found only through that one.
	if at.IP.IsLoopback() {
		request.device = loopbackInterface
	} else if at.Zone != "" {
		if device, err := net.InterfaceByName(at.Zone); err == nil {
			request.device = uint32(device.Index)
		}
	}

	// The answer is there when the write returns, so nothing needs to wait.
	const datagrams = syscall.SOCK_DGRAM | syscall.SOCK_NONBLOCK | syscall.SOCK_CLOEXEC
	kernel, err := syscall.Socket(syscall.AF_NETLINK, datagrams, syscall.NETLINK_INET_DIAG)
	if err != nil {
		return 0, false
	}
	defer syscall.Close(kernel)
	if _, err := syscall.Write(kernel, bytesOf(&request)); err != nil {
		return 0, false
	}
	var answer diagAnswer
	size, _ := syscall.Read(kernel, bytesOf(&answer))
	return answer.uid, size == int(unsafe.Sizeof(answer)) && answer.header.Type == sockDiagByFamily
}

// bytesOf gives the host's byte order, for which Go 1.19 has no name.
func bytesOf[T any](value *T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(value)), unsafe.Sizeof(*value))
}
