package gms

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// moving is a member that asks for the first turn of x once move is called, and never for a later one.
func moving(t *testing.T) (client *Client, move func()) {
	var closes atomic.Int32
	var moves atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/close") {
			closes.Add(1)
		}
		fmt.Fprintf(w, `{"id": "c", "version": 1, "renew_within_ms": 15000, "turns": [
			{"role": "x", "token": %d, "valid_for_ms": 60000, "handover_asked": %v}]}`,
			closes.Load()+1, moves.Load() && closes.Load() == 0)
	}))
	t.Cleanup(server.Close)
	client, err := New(Config{At: []string{server.URL}, Logf: t.Logf})
	if err != nil {
		t.Fatal(err)
	}
	return client, func() { moves.Store(true) }
}

// throughAMove runs work in a first turn, and checks that a second one follows.
func throughAMove(t *testing.T, work func(turn *Turn, move func()) error, options ...Option) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	client, move := moving(t)
	second := errors.New("the second turn")
	err := client.Role(ctx, "x", func(turn *Turn) error {
		if turn.Token() > 1 {
			return second
		}
		return work(turn, move)
	}, options...)
	if err != second {
		t.Fatalf("the candidacy ended with %v", err)
	}
}

func TestACommandThatAMoveKillsEndsNoCandidacy(t *testing.T) {
	for _, period := range []time.Duration{0, 10 * time.Millisecond} {
		throughAMove(t, func(turn *Turn, move func()) error {
			command := exec.CommandContext(turn, "sleep", "60")
			if err := command.Start(); err != nil {
				t.Error(err)
			}
			move()
			err := command.Wait()
			if exit := new(exec.ExitError); !errors.As(err, &exit) {
				t.Errorf("the command ended with %v", err)
			}
			return err
		}, Grace(period))
	}
}

// The module has no dependencies, so this spells out what errgroup.WithContext, Go and Wait do.
func TestAnErrorGroupFinishesItsStepsAtAMove(t *testing.T) {
	throughAMove(t, func(turn *Turn, move func()) error {
		group, cancel := context.WithCancel(turn)
		defer cancel()
		steps := make(chan error, 3)
		for n := 0; n < cap(steps); n++ {
			go func() {
				<-turn.Stopping()
				sleep(group, 50*time.Millisecond)
				steps <- group.Err()
			}()
		}
		move()
		for n := 0; n < cap(steps); n++ {
			if err := <-steps; err != nil {
				t.Errorf("a step was cut short: %v", err)
			}
		}
		return errors.New("the group's own error")
	}, Grace(patience))
}

func TestAServerFinishesItsRequestsAtAMove(t *testing.T) {
	answer := make(chan string, 1)
	throughAMove(t, func(turn *Turn, move func()) error {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		server := &http.Server{
			BaseContext: func(net.Listener) context.Context { return turn },
			Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				move()
				<-turn.Stopping()
				fmt.Fprint(w, r.Context().Err())
			}),
		}
		go func() {
			response, err := http.Get("http://" + listener.Addr().String())
			if err != nil {
				answer <- err.Error()
				return
			}
			defer response.Body.Close()
			body, _ := io.ReadAll(response.Body)
			answer <- string(body)
		}()
		served := make(chan error, 1)
		go func() { served <- server.Serve(listener) }()
		<-turn.Stopping()
		if err := server.Shutdown(turn); err != nil {
			t.Error(err)
		}
		return <-served
	}, Grace(time.Hour))
	if got := <-answer; got != "<nil>" {
		t.Fatal(got)
	}
}

func TestAGracePeriodKeepsTheCallersValuesAndOutlastsItsContext(t *testing.T) {
	type key struct{}
	ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), key{}, 1), patience)
	defer cancel()
	failure := errors.New("the last step failed")
	err := generous(t, func(string) {}).Role(ctx, "g/0", func(turn *Turn) error {
		cancel()
		if _, hasDeadline := turn.Deadline(); !turn.ShouldStop() || turn.Err() != nil || hasDeadline || turn.Value(key{}) != 1 {
			t.Errorf("stop: %v, error: %v, deadline: %v", turn.ShouldStop(), turn.Err(), hasDeadline)
		}
		return failure
	}, Grace(time.Hour))
	if err != failure {
		t.Fatal(err)
	}
}

// A fake turn has no timer, like a process that has just thawed.
func TestAGuardReadsTheClock(t *testing.T) {
	for name, hasEnded := range map[string]func(context.Context) bool{
		"Err": func(ctx context.Context) bool { return ctx.Err() != nil },
		"Done": func(ctx context.Context) bool {
			select {
			case <-ctx.Done():
				return true
			default:
				return false
			}
		},
	} {
		turn := NewFakeTurn("x", 1)
		// This is the context that errgroup.WithContext returns.
		group, cancelGroup := context.WithCancel(turn)
		guarded, cancel := turn.Guard(group)
		before := hasEnded(guarded)
		turn.mu.Lock()
		turn.deadline = 0
		turn.mu.Unlock()
		if before || hasEnded(group) || !hasEnded(guarded) {
			t.Errorf("%s missed the loss", name)
		}
		cancel()
		cancelGroup()
	}
}

func TestAGuardEndsAForeignContextWithTheTurn(t *testing.T) {
	turn := NewFakeTurn("x", 1)
	foreign, cancelForeign := context.WithTimeout(context.Background(), patience)
	defer cancelForeign()
	guarded, cancel := turn.Guard(foreign)
	defer cancel()
	done := guarded.Done()
	turn.End()
	if <-done; foreign.Err() != nil {
		t.Fatal("the guard outlived the turn")
	}
}

func TestOnlyACertainDeadlockIsRefused(t *testing.T) {
	// This member grants every claim, so a call that is not refused returns.
	client, nothing := generous(t, func(string) {}), func(*Turn) error { return nil }
	var warnings atomic.Int32
	client.config.Logf = func(string, ...any) { warnings.Add(1) }
	err := client.Lock(context.Background(), "g/0", func(turn *Turn) error {
		beside := func(ctx context.Context, name string, wanted int32) {
			inner := make(chan error)
			go func() { inner <- client.Lock(ctx, name, nothing) }()
			if err := <-inner; err != nil || warnings.Load() != wanted {
				t.Errorf("%s: %v, with %d warnings instead of %d", name, err, warnings.Load(), wanted)
			}
		}
		limited, cancelLimited := context.WithTimeout(valuesOf{turn}, patience)
		defer cancelLimited()
		detached, cancelDetached := context.WithCancel(valuesOf{turn})
		defer cancelDetached()
		beside(turn, "g/1", 0)
		beside(limited, "g/0", 0)
		beside(detached, "g/0", 1)
		beside(turn, "g/0", 1)
		return client.Lock(turn, "g/0", nothing)
	})
	if err == nil || !strings.Contains(err.Error(), "not reentrant") {
		t.Fatal(err)
	}
}

func TestANegativeGracePeriodIsRefused(t *testing.T) {
	err := generous(t, func(string) {}).Lock(context.Background(), "x", func(*Turn) error { return nil }, Grace(-1))
	if err == nil || !strings.Contains(err.Error(), "Grace is negative") {
		t.Fatal(err)
	}
}

func ExampleFakeTurn() {
	turn := NewFakeTurn("mail/3", 7)
	fmt.Println(turn.Shard(), turn.Token(), turn.ShouldStop())
	turn.HandOver()
	fmt.Println(turn.HandoverAsked(), turn.ShouldStop(), turn.Err())
	turn.End()
	fmt.Println(turn.Remaining(), turn.Err())
	// Output:
	// 3 7 false
	// true true <nil>
	// 0s context canceled
}

func TestALockHasNoGracePeriodBeyondTheTurnAroundIt(t *testing.T) {
	client, _ := moving(t)
	role := NewFakeTurn("role", 1)
	ctx, cancel := context.WithCancel(role.Turn)
	defer cancel()
	err := client.Lock(ctx, "x", func(lock *Turn) error {
		role.End()
		select {
		case <-lock.Done():
			return nil
		case <-time.After(patience):
			return errors.New("the work went on after the loss of its role")
		}
	}, Grace(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
}
