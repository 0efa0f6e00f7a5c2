// Command adapter lets the suite in clients/conformance drive this client.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"gms.invalid/gms"
)

var errWork = errors.New("the work failed")

type job struct {
	id     string
	fields map[string]string
	cancel context.CancelFunc

	mu     sync.Mutex
	latest *gms.Turn
	orders []chan error // One for each call of work since the last order.
}

func main() {
	client, err := gms.New(gms.Config{NoProof: len(os.Args) > 1 && os.Args[1] == "--no-proof"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("ready locks scoped shards events members watch serving options proof pidfd grace kill sessions secrets")
	jobs := map[string]*job{}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		switch verb, j := words[0], jobs[words[1]]; verb {
		case "finish":
			j.order(nil)
		case "fail":
			j.order(errWork)
		case "cancel":
			j.cancel()
		case "check":
			j.mu.Lock()
			fmt.Println(j.id, "active", j.latest != nil && !j.latest.ShouldStop())
			j.mu.Unlock()
		default:
			ctx, cancel := context.WithCancel(context.Background())
			j := &job{id: words[1], fields: map[string]string{}, cancel: cancel}
			for _, word := range words[2:] {
				key, value, _ := strings.Cut(word, "=")
				j.fields[key] = value
			}
			jobs[j.id] = j
			go func() { fmt.Println(j.id, "ended", outcome(j.run(ctx, client, verb))) }()
		}
	}
}

func (j *job) run(ctx context.Context, client *gms.Client, verb string) error {
	name := j.fields["name"]
	options := []gms.Option{gms.Address(j.fields["address"]), gms.Priority(j.number("priority"))}
	if j.fields["preempt_ms"] != "" {
		options = append(options, gms.PreemptAfter(time.Duration(j.number("preempt_ms"))*time.Millisecond))
	}
	if j.fields["timeout_ms"] != "" {
		options = append(options, gms.Timeout(time.Duration(j.number("timeout_ms"))*time.Millisecond))
	}
	if j.fields["grace_ms"] != "" {
		options = append(options, gms.Grace(time.Duration(j.number("grace_ms"))*time.Millisecond))
	}
	if j.fields["kill"] != "" {
		options = append(options, gms.KillIfLate())
	}
	if j.fields["nested"] != "" {
		return client.Lock(ctx, name, func(*gms.Turn) error { return client.Lock(ctx, name, j.work) })
	}
	switch verb {
	case "role":
		return client.Role(ctx, name, j.work, options...)
	case "lock":
		return client.Lock(ctx, name, j.work, options...)
	case "shards":
		return client.Shards(ctx, name, j.number("count"), j.work, options...)
	case "members":
		members, err := client.Members(ctx)
		if err != nil {
			return err
		}
		return j.printMembers(members)
	case "watch":
		return client.WatchMembers(ctx, j.printMembers)
	case "serving":
		return client.WatchServing(ctx, func(list gms.ServingList) error {
			if list.Warning != "" {
				fmt.Println(j.id, "warning", list.Warning)
			}
			for _, member := range list.Members {
				fmt.Println(j.id, "address", member.Name, orDash(member.ServiceAddr))
			}
			return j.printMembers(list.Members)
		}, "service="+name)
	case "owner":
		role, err := client.Owner(ctx, name)
		if role != nil {
			fmt.Println(j.id, "owner", role.Member, role.Token, orDash(role.Address))
		} else if err == nil {
			fmt.Println(j.id, "owner - - -")
		}
		return err
	case "events":
		events, err := client.Events(ctx)
		for err == nil {
			var event gms.Event
			var fields struct{ Role string }
			if event, err = events.Next(); err == nil {
				err = json.Unmarshal(event.JSON, &fields)
				fmt.Println(j.id, "event", event.Kind, orDash(fields.Role))
			}
		}
		return err
	}
	panic("unknown command " + verb)
}

func (j *job) printMembers(members []gms.Member) error {
	line := j.id + " members"
	for _, member := range members {
		line += " " + member.Name
		if member.Quiet {
			fmt.Println(j.id, "quiet", member.Name)
		}
	}
	_, err := fmt.Println(line)
	return err
}

func (j *job) work(turn *gms.Turn) error {
	order := make(chan error, 1)
	j.mu.Lock()
	j.latest, j.orders = turn, append(j.orders, order)
	j.mu.Unlock()
	fmt.Println(j.id, "started", turn.Name(), turn.Token())
	defer fmt.Println(j.id, "stopped", turn.Name(), turn.Token())
	if j.fields["quick"] != "" {
		return nil
	}
	stopping := turn.Done
	if j.fields["grace_ms"] != "" {
		stopping = turn.Stopping
	}
	for j.fields["busy"] != "" && len(order) == 0 && turn.Err() == nil {
		for began := time.Now(); time.Since(began) < time.Millisecond; {
		}
	}
	select {
	case err := <-order:
		return err
	case <-stopping():
		fmt.Println(j.id, "told", turn.Name(), turn.Token())
	}
	if j.fields["slow"] == "" {
		return nil
	}
	select {
	case err := <-order:
		return err
	case <-turn.Done():
		fmt.Println(j.id, "cancelled", turn.Name(), turn.Token())
		return <-order
	}
}

func (j *job) order(result error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, order := range j.orders {
		order <- result
	}
	j.orders = nil
}

func (j *job) number(key string) int {
	n, _ := strconv.Atoi(j.fields[key])
	return n
}

func outcome(err error) string {
	refusal := &gms.Error{}
	switch {
	case err == nil || errors.Is(err, context.Canceled):
		return "ok"
	case errors.Is(err, errWork):
		return "failed"
	case errors.Is(err, gms.ErrHeld):
		return "timeout"
	case errors.Is(err, gms.ErrTurnLost):
		return "lost"
	case errors.Is(err, gms.ErrUnavailable):
		return "unavailable"
	}
	log.Print(err)
	errors.As(err, &refusal)
	return "refused " + orDash(refusal.Code)
}

func orDash(word string) string {
	if word == "" {
		return "-"
	}
	return word
}
