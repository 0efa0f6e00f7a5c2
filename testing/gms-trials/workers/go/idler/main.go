// Holds roles whose work only waits. src/clients/idle.py describes what it reads and prints.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"gms.invalid/gms"
)

func main() {
	fmt.Println(0)
	var roles int
	if _, err := fmt.Scan(&roles); err != nil {
		log.Fatal(err)
	}
	client, err := gms.New(gms.Config{})
	if err != nil {
		log.Fatal(err)
	}
	work := func(turn *gms.Turn) error {
		fmt.Println("started")
		<-turn.Stopping()
		fmt.Println("stopped")
		return nil
	}
	failed := make(chan error)
	for n := 0; n < roles; n++ {
		name := fmt.Sprint("idle-", n)
		go func() { failed <- client.Role(context.Background(), name, work, gms.Grace(10*time.Second)) }()
	}
	log.Fatal(<-failed)
}
