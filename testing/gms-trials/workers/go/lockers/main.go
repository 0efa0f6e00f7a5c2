// Counts how often clients lock and unlock. No two want the same name, and each has its own connection.
// With the build tag etcd, they are clients of etcd.
//
// Usage: lockers ADDRESS CLIENTS used|new SECONDS
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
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

	var locks atomic.Int64
	var warm, done sync.WaitGroup
	var began time.Time
	start := make(chan struct{})
	count := func(own string) {
		lockAndUnlock := connect(os.Args[1])
		for i := 0; i < warmUp; i++ {
			check(lockAndUnlock(own))
		}
		warm.Done()
		<-start
		for name := own; time.Since(began) < length; {
			if number := locks.Add(1); os.Args[3] == "new" {
				name = fmt.Sprint(own, "-", number)
			}
			check(lockAndUnlock(name))
		}
		done.Done()
	}
	warm.Add(clients)
	done.Add(clients)
	for client := 0; client < clients; client++ {
		go count(fmt.Sprintf("%x-%d", os.Getpid(), client))
	}
	warm.Wait()
	began = time.Now()
	close(start)
	done.Wait()
	rate := float64(locks.Load()) / time.Since(began).Seconds()
	fmt.Printf(`{"per_second": %f, "total": %d}`+"\n", rate, locks.Load()+int64(clients*warmUp))
}
