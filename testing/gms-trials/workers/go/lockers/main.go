// Counts how often clients lock and unlock. Each has its own connection.
// With the build tag etcd, they are clients of etcd.
//
// Usage: lockers ADDRESS CLIENTS own|new|shared SECONDS
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"time"
)

const warmUp = 3

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	clients, err := strconv.Atoi(os.Args[2])
	check(err)
	length, err := time.ParseDuration(os.Args[4] + "s")
	check(err)
	names := os.Args[3]

	counts := make([]int, clients)
	var warm, done sync.WaitGroup
	var began time.Time
	start := make(chan struct{})
	count := func(client int) {
		own := fmt.Sprintf("%x-%d", os.Getpid(), client)
		if names == "shared" {
			own = fmt.Sprintf("%x", os.Getpid())
		}
		lockAndUnlock := connect(os.Args[1])
		for i := 0; i < warmUp; i++ {
			check(lockAndUnlock(own))
		}
		warm.Done()
		<-start
		for name := own; time.Since(began) < length; counts[client]++ {
			if names == "new" {
				name = fmt.Sprint(own, "-", counts[client])
			}
			check(lockAndUnlock(name))
		}
		done.Done()
	}
	warm.Add(clients)
	done.Add(clients)
	for client := 0; client < clients; client++ {
		go count(client)
	}
	warm.Wait()
	began = time.Now()
	close(start)
	done.Wait()
	seconds := time.Since(began).Seconds()

	locks, least := 0, counts[0]
	for _, own := range counts {
		locks += own
		if own < least {
			least = own
		}
	}
	rate, leastShare := float64(locks)/seconds, float64(least*clients)/float64(locks)
	fmt.Printf(`{"per_second": %f, "total": %d, "least_share": %f}`+"\n", rate, locks+clients*warmUp, leastShare)
}
