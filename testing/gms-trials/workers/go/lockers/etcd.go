//go:build etcd

package main

import (
	"context"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

func connect(address string) (lockAndUnlock func(name string) error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{address}})
	check(err)
	// All locks share the session's lease, so each costs only two writes.
	session, err := concurrency.NewSession(client)
	check(err)
	return func(name string) error {
		mutex := concurrency.NewMutex(session, name)
		if err := mutex.Lock(context.Background()); err != nil {
			return err
		}
		return mutex.Unlock(context.Background())
	}
}
