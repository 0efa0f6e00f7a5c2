// Package gms gives leader election, locks and shards from a GMS cluster.
//
// You pass the work as a function, and it receives a [Turn]: a context that is cancelled before
// anybody else may take over. With [Grace], a planned stop first lets the work finish its step.
// The client renews the turn while the function runs, and releases it when the function returns.
// So the function must wait for every goroutine that it starts.
// After a panic or runtime.Goexit, the client cancels the turn and lets it expire.
package gms

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"math/rand"
	"os"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Version is the release of this package.
const Version = "0.3.0"

const (
	pauseMin = 10 * time.Millisecond
	pauseMax = 500 * time.Millisecond
	// A member that failed comes last for this long. Otherwise each call would wait for a frozen one.
	avoidFor = 30 * time.Second
	// Failures that are closer together than this belong to one outage.
	outageGap = 5 * time.Second
)

// Config holds the settings of a client. The zero value takes them from the environment.
type Config struct {
	// At lists members as unix:PATH, HOST:PORT or https://HOST:PORT.
	// The default is GMS_AT, or else port 7780 on loopback.
	At []string
	// Secret is the members' HTTP password. The default is read from the file in GMS_HTTP_SECRET.
	Secret string
	// CAFile holds the CA's certificate. The default is GMS_HTTP_CA, or else the system's CAs.
	CAFile string
	// TLS replaces CAFile, if it is set.
	TLS *tls.Config
	// NoProof turns off proof of death, by which turns pass on at once when this process dies.
	// Set it if the work runs in child processes, because they may outlive this one.
	NoProof bool
	// Timeout is how long to wait for an answer before trying the next member. The default is 2 s.
	Timeout time.Duration
	// Logf receives warnings. The default is log.Printf.
	Logf func(format string, args ...any)
}

// Client talks to the members of one cluster. Goroutines may share it.
type Client struct {
	endpoints       []*endpoint
	config          Config
	warnedOf        sync.Map // Each address that was passed over, and whether for its certificate.
	holders         sync.Map // The *Turn of each holder.
	warnedOfNesting atomic.Bool
	sessions        sync.Map // The *session at each member.
	releases        releases
	quietUntil      atomic.Int64 // Until then, a failure belongs to the last outage.
}

// New checks the settings. The client connects when it is first used.
func New(config Config) (*Client, error) {
	if config.Timeout < 0 {
		return nil, fmt.Errorf("gms: the timeout must be positive, not %v", config.Timeout)
	} else if config.Timeout == 0 {
		config.Timeout = 2 * time.Second
	}
	if config.Logf == nil {
		config.Logf = log.Printf
	}
	at := strings.Join(config.At, ",")
	if config.At == nil {
		if at = os.Getenv("GMS_AT"); at == "" {
			at = defaultAddress()
		}
	}
	c := &Client{config: config}
	for _, address := range splitAddresses(at) {
		// A client of the socket alone need not be able to read these files.
		if err := c.config.readFiles(address); err != nil {
			return nil, fmt.Errorf("gms: %w", err)
		}
		e, err := newEndpoint(address, c.config)
		if err != nil {
			return nil, err
		}
		e.account.isDefault = config.At == nil && os.Getenv("GMS_AT") == ""
		c.endpoints = append(c.endpoints, e)
	}
	if len(c.endpoints) == 0 {
		return nil, errors.New("gms: the list of addresses is empty")
	}
	return c, nil
}

// readFiles fills in the secret and the CA, if the address needs them.
func (c *Config) readFiles(address string) (err error) {
	if path := os.Getenv("GMS_HTTP_SECRET"); c.Secret == "" && path != "" && !strings.HasPrefix(address, "unix:") {
		if c.Secret, err = readText(path); err != nil {
			return fmt.Errorf("can't read GMS_HTTP_SECRET: %w", err)
		} else if c.Secret == "" {
			return fmt.Errorf("the secret in %s is empty", path)
		}
	}
	if c.Secret = strings.TrimSpace(c.Secret); escape(c.Secret) != c.Secret {
		return errors.New("the secret must be one line of text")
	}
	if c.CAFile == "" {
		c.CAFile = os.Getenv("GMS_HTTP_CA")
	}
	if c.TLS != nil || c.CAFile == "" || !strings.HasPrefix(address, "https:") {
		return nil
	}
	pem, err := readText(c.CAFile)
	if err != nil {
		return fmt.Errorf("can't read the CA's certificate: %w", err)
	}
	c.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
	if !c.TLS.RootCAs.AppendCertsFromPEM([]byte(pem)) {
		return fmt.Errorf("%s holds no certificate in PEM form", c.CAFile)
	}
	return nil
}

// CloseIdleConnections closes the connections that would otherwise close themselves within seconds.
// To end a call, cancel its context.
func (c *Client) CloseIdleConnections() {
	for _, e := range c.endpoints {
		e.transport.CloseIdleConnections()
	}
}

// askAny calls ask with one member after another, until one is available. It begins with first, if any.
func (c *Client) askAny(ctx context.Context, first *endpoint, ask func(*endpoint) error) error {
	if len(c.endpoints) == 0 {
		return &Error{Detail: "make the client with New"}
	}
	var refusal, untrusted, outage *Error
	var details []string
	for _, e := range c.byHealth(first) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		err := ask(e)
		var failure *Error
		switch {
		case !errors.As(err, &failure):
			return err
		case failure.Code == "too_many_claims" || failure.Code == "too_many_roles":
			refusal = failure
			continue
		case failure.untrusted:
			untrusted = failure
			c.warnOfRefusal(e, failure)
		case failure.temporary:
			outage = failure
		case failure.Code == "" && len(c.endpoints) > 1:
			// Without a code, the trouble is this address's: its secret, permissions or URL.
			refusal = failure
			c.warnOfRefusal(e, failure)
		default:
			return err
		}
		// Through another member, the work would stay on the host that an operator wants to empty.
		if failure.Code == "draining" && e.socket != "" {
			return err
		}
		details = append(details, failure.Detail)
		e.avoid(failure)
	}
	switch {
	case refusal != nil:
		return refusal
	case outage == nil:
		return untrusted
	}
	all := *outage
	all.Detail = strings.Join(details, "; ")
	return &all
}

func (e *endpoint) avoid(failure *Error) {
	// A drain reaches only the local member's clients, so avoid that member only if it is slow.
	if e.socket == "" || failure.timedOut {
		e.avoidUntil.Store(int64(now() + avoidFor))
	}
}

func (c *Client) byHealth(first *endpoint) []*endpoint {
	if len(c.endpoints) == 1 {
		return c.endpoints
	}
	sorted := append([]*endpoint(nil), c.endpoints...)
	present := now()
	rank := func(i int) time.Duration {
		if sorted[i] == first {
			return present - 1
		}
		return longer(present, time.Duration(sorted[i].avoidUntil.Load()))
	}
	sort.SliceStable(sorted, func(i, j int) bool { return rank(i) < rank(j) })
	return sorted
}

// warnOfRefusal logs once why an address is passed over. With only one address, the caller gets the error.
func (c *Client) warnOfRefusal(e *endpoint, failure *Error) {
	key := [2]any{e.address, failure.untrusted}
	if _, warned := c.warnedOf.LoadOrStore(key, true); !warned && len(c.endpoints) > 1 {
		c.config.Logf("gms: trying another member: %s", escape(failure.Detail))
	}
}

// warnOfOutage logs one line for an outage, however many claims meet it.
func (c *Client) warnOfOutage(failure *Error, isNewToCaller bool) {
	if quietUntil := c.quietUntil.Swap(int64(now() + outageGap)); isNewToCaller && int64(now()) > quietUntil {
		c.config.Logf("gms: this client waits for a member: %s", escape(failure.Detail))
	}
}

// retry repeats askAny through outages. It tells note of each one.
func (c *Client) retry(ctx context.Context, first *endpoint, note func(error), ask func(*endpoint) error) error {
	// Before Go 1.20, the global generator gives every process the same numbers.
	var jitter *rand.Rand
	for pause := pauseMin; ; pause = shorter(2*pause, pauseMax) {
		began := now()
		err := c.askAny(ctx, first, ask)
		if !errors.Is(err, ErrUnavailable) {
			return err
		}
		note(err)
		if jitter == nil || now()-began > avoidFor {
			jitter, pause = rand.New(rand.NewSource(time.Now().UnixNano())), pauseMin
		}
		// Jitter spreads out the clients of a restarted member.
		sleep(ctx, pause+time.Duration(jitter.Int63n(int64(pause))))
	}
}

func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

func longer(a, b time.Duration) time.Duration { return -shorter(-a, -b) }

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
