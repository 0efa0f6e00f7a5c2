// Follow prints each serving list of the members in its first argument, for the nemesis.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"strings"

	"gms.invalid/gms"
)

func main() {
	client, err := gms.New(gms.Config{At: strings.Split(os.Args[1], ",")})
	if err != nil {
		log.Fatal(err)
	}
	out := json.NewEncoder(os.Stdout)
	log.Fatal(client.WatchServing(context.Background(), func(list gms.ServingList) error { return out.Encode(list.Members) }))
}
