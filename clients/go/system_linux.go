package gms

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

const (
	clockBoottime = 7
	sysPidfdOpen  = 434
	// A member that refused a proof may have room again.
	proofRetry = time.Minute
)

// now reads a clock that runs during suspend, unlike Go's monotonic one (cl-1).
func now() time.Duration {
	var t syscall.Timespec
	if _, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&t)), 0); errno != 0 {
		panic("gms: can't read CLOCK_BOOTTIME: " + errno.Error())
	}
	return time.Duration(t.Nano())
}

// proofs maps each socket's path to its *proof. It keeps the garbage collector from closing them.
var proofs sync.Map

// proof lets a local member prove this process's death, so that its turns pass on at once (cl-4).
type proof struct {
	busy    chan struct{} // A mutex whose waiters can give up.
	id      string
	conn    net.Conn
	retryAt time.Duration
}

// proof returns the id of this process's proof, or "" if there can be none. It replaces the id unknown.
func (e *endpoint) proof(ctx context.Context, unknown string) (string, error) {
	if e.socket == "" || e.config.NoProof {
		return "", nil
	}
	entry, _ := proofs.LoadOrStore(e.socket, &proof{busy: make(chan struct{}, 1)})
	p := entry.(*proof)
	// The time counts from here, so that callers don't wait for a frozen member one after another.
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	select {
	case p.busy <- struct{}{}:
		defer func() { <-p.busy }()
	case <-ctx.Done():
		return "", e.failed(context.DeadlineExceeded)
	}
	if p.id != "" && p.id == unknown {
		p.conn.Close()
		p.id = ""
	}
	if p.id != "" || now() < p.retryAt {
		return p.id, nil
	}
	err := p.send(ctx, e)
	if err == nil || errors.Is(err, ErrUnavailable) || asError(err).Status == 0 {
		return p.id, err
	}
	if p.retryAt == 0 {
		e.config.Logf("gms: no proof of death, so a takeover after a crash will take seconds: %s", escape(asError(err).Detail))
	}
	p.retryAt = now() + proofRetry
	return "", nil
}

func (p *proof) send(ctx context.Context, e *endpoint) error {
	// A pidfd also works before Linux 6.5. If a sandbox forbids making one, the member gets it by itself.
	body, rights := map[string]any{}, []byte(nil)
	if pidfd, _, errno := syscall.RawSyscall(sysPidfdOpen, uintptr(os.Getpid()), 0, 0); errno == 0 {
		defer syscall.Close(int(pidfd))
		rights = syscall.UnixRights(int(pidfd))
	} else if namespace, err := os.Readlink("/proc/self/ns/pid"); err == nil {
		body["pid"], body["pid_namespace"] = os.Getpid(), namespace
		if boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil {
			body["boot_id"] = string(bytes.TrimSpace(boot))
		}
	}
	var text bytes.Buffer
	request, err := e.request(ctx, "/v1/proofs", body)
	if err == nil {
		err = request.Write(&text)
	}
	if err != nil {
		return err
	}
	conn, err := e.dial(ctx, "unix", e.socket)
	if err != nil {
		return e.failed(err)
	}
	answered := make(chan error, 1)
	var answer struct{ ID string }
	go func() {
		var response *http.Response
		_, _, err := conn.(*net.UnixConn).WriteMsgUnix(text.Bytes(), rights, nil)
		if err == nil {
			response, err = http.ReadResponse(bufio.NewReader(conn), request)
		}
		if err != nil {
			answered <- e.failed(err)
		} else {
			answered <- e.decode(response, &answer)
		}
	}()
	select {
	case err = <-answered:
	case <-ctx.Done():
		err = e.failed(context.DeadlineExceeded)
	}
	if err != nil {
		conn.Close()
		return err
	}
	p.id, p.conn = answer.ID, conn
	return nil
}
