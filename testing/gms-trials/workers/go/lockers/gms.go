//go:build !etcd

package main

import (
	"context"

	"gms.invalid/gms"
)

func connect(address string) (lockAndUnlock func(name string) error) {
	client, err := gms.New(gms.Config{At: []string{address}})
	check(err)
	return func(name string) error {
		return client.Lock(context.Background(), name, func(*gms.Turn) error { return nil })
	}
}
