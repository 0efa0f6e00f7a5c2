package gms

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
	"unsafe"
)

const timerAbstime = 1

// killTimer is a timer in the kernel that kills this process. It needs no goroutine, so it also fires
// under SIGSTOP. See timer_create(2) and pid_namespaces(7).
type killTimer struct{ id int32 }

func newKillTimer() (*killTimer, error) {
	if os.Getpid() == 1 {
		return nil, errors.New("KillIfLate can't kill process 1 of a PID namespace: " +
			"start this program under an init, as with `docker run --init`")
	}
	// The kernel reads 64 bytes of this struct sigevent. A zero in notify is SIGEV_SIGNAL.
	event := struct {
		value          uintptr
		signal, notify int32
		_              [52]byte
	}{signal: int32(syscall.SIGKILL)}
	k := &killTimer{}
	_, _, errno := syscall.RawSyscall(syscall.SYS_TIMER_CREATE, clockBoottime,
		uintptr(unsafe.Pointer(&event)), uintptr(unsafe.Pointer(&k.id)))
	if errno != 0 {
		return nil, fmt.Errorf("KillIfLate needs a timer in the kernel: %w", errno)
	}
	return k, nil
}

func (k *killTimer) set(deadline time.Duration) {
	once := struct{ interval, value syscall.Timespec }{value: syscall.NsecToTimespec(int64(deadline))}
	_, _, errno := syscall.RawSyscall6(syscall.SYS_TIMER_SETTIME, uintptr(k.id), timerAbstime,
		uintptr(unsafe.Pointer(&once)), 0, 0, 0)
	if errno != 0 {
		// The work must not go on unguarded.
		panic("gms: can't set the timer of KillIfLate: " + errno.Error())
	}
}

func (k *killTimer) delete() { syscall.RawSyscall(syscall.SYS_TIMER_DELETE, uintptr(k.id), 0, 0) }
