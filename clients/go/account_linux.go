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

// listenerUID returns who owns the socket that listens at an address of this host. The kernel chooses
// as it does for a connection, so it also finds a listener on a wildcard.
func listenerUID(at *net.TCPAddr) (uid uint32, isFound bool) {
	// The remote port and address stay zero, which finds the listener.
	request := diagRequest{family: syscall.AF_INET6, protocol: syscall.IPPROTO_TCP, states: stateListening}
	request.header = syscall.NlMsghdr{Len: uint32(unsafe.Sizeof(request)), Type: sockDiagByFamily, Flags: syscall.NLM_F_REQUEST}
	request.cookie = [2]uint32{noCookie, noCookie}
	binary.BigEndian.PutUint16(request.port[:], uint16(at.Port))
	if ip := at.IP.To4(); ip != nil {
		request.family = syscall.AF_INET
		copy(request.ip[:], ip)
	} else {
		copy(request.ip[:], at.IP)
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
