package gms

import (
	"context"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/url"
)

// Member is a member of the cluster.
type Member struct {
	Name   string            `json:"name"`
	ID     string            `json:"id"`     // Changes whenever the member joins.
	Addr   string            `json:"addr"`   // Where other members reach it.
	Status string            `json:"status"` // "alive", "suspect" or "checking".
	Drains bool              `json:"drains"`
	Tags   map[string]string `json:"tags"`
	Quiet  bool              `json:"quiet"` // Whether its heartbeats are overdue at the member that answered.

	// Where its service listens, as "IP:PORT", or "". In the list for "service=NAME", that is the named service.
	ServiceAddr string `json:"service_addr,omitempty"`
}

// Role is a role and its owner a moment ago. Use it to route requests, never to guard work.
type Role struct {
	Name    string `json:"role"`
	Member  string `json:"owner"` // The member that owns the role or whose client does, or "".
	Token   uint64 `json:"token"`
	Address string `json:"published"` // What the owner has published, from shortly after its turn began.
}

type lookup struct {
	Role
	Members []Member
	Roles   []Role
	Stale   bool
}

// Members lists the members. Like all lookups, it returns ErrUnavailable if no member is up to date.
func (c *Client) Members(ctx context.Context) ([]Member, error) {
	answer, err := c.look(ctx, "/v1/view")
	return answer.Members, err
}

// Roles lists all roles and shards, with or without an owner.
func (c *Client) Roles(ctx context.Context) ([]Role, error) {
	answer, err := c.look(ctx, "/v1/roles")
	return answer.Roles, err
}

// Owner returns who has a role, or nil if nobody does.
func (c *Client) Owner(ctx context.Context, role string) (*Role, error) {
	answer, err := c.look(ctx, "/v1/roles/"+url.PathEscape(role))
	if err != nil || answer.Member == "" {
		return nil, err
	}
	return &answer.Role, nil
}

// OwnerOf returns who has the shard of key in a group of count shards, or nil if nobody does.
func (c *Client) OwnerOf(ctx context.Context, group string, count int, key string) (*Role, error) {
	if count < 1 {
		return nil, &Error{Detail: fmt.Sprintf("the number of shards must be at least 1, not %d", count)}
	}
	return c.Owner(ctx, fmt.Sprintf("%s/%d", group, ShardOf(key, count)))
}

// ShardOf returns the shard of key: its CRC-32 modulo count, as in every client.
// It panics if count is less than 1.
func ShardOf(key string, count int) int {
	if count < 1 {
		panic(fmt.Sprintf("gms: the number of shards must be at least 1, not %d", count))
	}
	return int(uint64(crc32.ChecksumIEEE([]byte(key))) % uint64(count))
}

func (c *Client) look(ctx context.Context, path string) (found lookup, err error) {
	err = c.askAny(ctx, nil, func(e *endpoint) error {
		var answer lookup
		err := e.call(ctx, e.config.Timeout, path, nil, &answer)
		// A member that is cut off has not heard of new roles, so check that this one is up to date.
		if asError(err).Status == http.StatusNotFound {
			var view struct{ Stale bool }
			err = e.call(ctx, e.config.Timeout, "/v1/view", nil, &view)
			answer.Stale = view.Stale
		}
		if err == nil && answer.Stale {
			return e.unavailable("", "the member is not in contact with a majority")
		} else if err == nil {
			found = answer
		}
		return err
	})
	return found, err
}
