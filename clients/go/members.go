package gms

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

const (
	// A frozen member is noticed after this wait plus the client's timeout.
	listWait = 2 * time.Second
	// Members before 0.1.6 can't wait for a change.
	listPoll = 250 * time.Millisecond
)

type memberList struct {
	Version   string
	ClusterID string `json:"cluster_id"`
	Token     uint64
	Members   []Member
	State     string
	Stale     bool
}

// WatchMembers calls use with the members now and after each change, until ctx ends or use fails.
// It waits while no member has a current list, so keep using the last one. A slow reader skips to
// the newest list.
func (c *Client) WatchMembers(ctx context.Context, use func([]Member) error) error {
	var list memberList
	for given := ""; ; {
		isNew := true
		warn := func(err error) {
			if isNew && ctx.Err() == nil {
				c.config.Logf("gms: waiting for the member list: %s", escape(asError(err).Detail))
			}
			isNew = false
		}
		if err := c.retry(ctx, warn, func(e *endpoint) error { return list.renew(ctx, e) }); err != nil {
			return err
		}
		// Compared as text, because use may change its list. Strings and booleans always encode.
		if text, _ := json.Marshal(list.Members); string(text) != given {
			given = string(text)
			if err := use(list.Members); err != nil {
				return err
			}
		} else if list.Version == "" {
			sleep(ctx, listPoll)
		} else {
			sleep(ctx, pauseMin)
		}
	}
}

// renew waits for a change at e, and replaces the list unless that member's is older or unknown.
func (list *memberList) renew(ctx context.Context, e *endpoint) error {
	path := "/v1/members"
	if list.Version != "" {
		path += fmt.Sprintf("?after=%s&wait_ms=%d", url.QueryEscape(list.Version), listWait.Milliseconds())
	}
	var next memberList
	err := e.call(ctx, listWait+e.config.Timeout, path, nil, &next)
	if asError(err).Status == http.StatusNotFound {
		err = e.call(ctx, e.config.Timeout, "/v1/view", nil, &next)
		next.Version, next.Stale = "", next.Stale || next.State != "member"
	}
	switch {
	case err != nil:
		return err
	case next.Stale || len(next.Members) == 0:
		return e.unavailable("", "the member has no current list")
	case next.ClusterID == list.ClusterID && next.Token < list.Token:
		return e.unavailable("", "the member's list is older than the last one")
	}
	*list = next
	return nil
}
