// Writes the lines of `gms-bench write-lines` while it owns GMS_ROLE through GMS_AT.
//
// Usage: worker role|lock PLACE [SECONDS_PER_TURN]
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math"
	"os"
	"os/signal"
	"syscall"
	"time"
	"unsafe"

	"gms.invalid/gms"
)

const (
	writeTakes    = 10 * time.Millisecond
	retryAfter    = 100 * time.Millisecond
	clockBoottime = 7
)

func now() time.Duration {
	var t syscall.Timespec
	syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&t)), 0)
	return time.Duration(t.Nano())
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	claim, place, name := os.Args[1], os.Args[2], os.Getenv("GMS_ROLE")
	length := time.Duration(math.MaxInt64)
	if len(os.Args) > 3 {
		length = must(time.ParseDuration(os.Args[3] + "s"))
	}
	lines := must(os.OpenFile("lines", os.O_WRONLY|os.O_APPEND, 0))
	work := func(turn *gms.Turn) error {
		// The clock comes first, so a write dated after a thaw was also allowed after it.
		for began, at := now(), now(); at-began < length && turn.Err() == nil; at = now() {
			time.Sleep(writeTakes)
			must(fmt.Fprintln(lines, int64(at), turn.Token(), place, os.Getpid()))
		}
		must(fmt.Fprintln(lines, "end", turn.Token()))
		return nil
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client := must(gms.New(gms.Config{}))
	take := client.Role
	if claim == "lock" {
		take = client.Lock
	}
	for {
		switch err := take(ctx, name, work); {
		case ctx.Err() != nil:
			return
		case claim == "lock" && errors.Is(err, gms.ErrTurnLost):
			log.Println(now().Seconds(), err)
			time.Sleep(retryAfter)
		case err != nil:
			// No fault explains this, so it is a finding.
			log.Fatal(err)
		}
	}
}
