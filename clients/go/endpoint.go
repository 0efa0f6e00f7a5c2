package gms

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// endpoint sends requests to one address of a member.
type endpoint struct {
	address, socket, base       string
	config                      Config
	transport                   *http.Transport
	host                        string        // As the user gave it.
	avoidUntil, memberTimeoutMs *atomic.Int64 // Pinned copies share these.
	account                     *account
}

func newEndpoint(address string, config Config) (*endpoint, error) {
	e := &endpoint{address: address, base: strings.TrimRight(address, "/"), config: config}
	if strings.HasPrefix(address, "unix:") {
		e.socket, e.base = address[len("unix:"):], "http://localhost"
	} else if !strings.Contains(address, "://") {
		e.base = "http://" + e.base
	}
	if e.socket == "" && !isURL(e.base) {
		return nil, fmt.Errorf("gms: %q is not an address: use unix:PATH, HOST:PORT or https://HOST:PORT", address)
	} else if len(e.socket) > 107 {
		return nil, fmt.Errorf("gms: the path in %q is longer than the 107 bytes that a socket allows", address)
	}
	u, _ := url.Parse(e.base)
	e.host, e.avoidUntil, e.memberTimeoutMs = u.Host, new(atomic.Int64), new(atomic.Int64)
	e.account = new(account)
	secure := &tls.Config{}
	if config.TLS != nil {
		secure = config.TLS.Clone()
	}
	if secure.ServerName == "" {
		secure.ServerName = u.Hostname()
	}
	// A bare transport follows no redirect and uses no proxy, so the secret goes nowhere else.
	e.transport = &http.Transport{
		DialContext:         e.dial,
		TLSClientConfig:     secure,
		TLSHandshakeTimeout: config.Timeout,
		DisableCompression:  true,
		MaxIdleConnsPerHost: 256,
		IdleConnTimeout:     4 * time.Second, // A member closes an idle connection after 5 s.
	}
	return e, nil
}

func isURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || strings.ContainsAny(text, "@?#") {
		return false
	}
	port, err := strconv.ParseUint(u.Port(), 10, 16)
	return err == nil && port > 0 && u.Hostname() != "" && (u.Scheme == "http" || u.Scheme == "https")
}

func (e *endpoint) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if e.socket != "" {
		network, address = "unix", e.socket
	}
	dialer := net.Dialer{Timeout: e.config.Timeout}
	conn, err := dialer.DialContext(ctx, network, address)
	if err != nil && e.socket == "" && address != e.host {
		conn, err = dialer.DialContext(ctx, network, e.host)
	}
	if err != nil {
		return nil, err
	}
	if err := e.account.check(conn, e); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// pinned returns a copy that sends to one IP address, even if the name moves or DNS fails.
func (e *endpoint) pinned(peer net.Addr) *endpoint {
	pinned := *e
	if _, isTCP := peer.(*net.TCPAddr); isTCP {
		pinned.base = strings.Replace(e.base, e.host, strings.Replace(peer.String(), "%", "%25", 1), 1)
	}
	return &pinned
}

// request builds a GET, or a POST if there is a body.
func (e *endpoint) request(ctx context.Context, path string, body any) (*http.Request, error) {
	method, content := http.MethodGet, io.Reader(nil)
	if body != nil {
		text, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		method, content = http.MethodPost, bytes.NewReader(text)
	}
	request, err := http.NewRequestWithContext(ctx, method, e.base+path, content)
	if err != nil {
		return nil, err
	}
	request.Host = e.host
	request.Header.Set("Content-Type", "application/json")
	// This header is not sent. It lets the transport repeat a POST if a kept connection has closed.
	request.Header["Idempotency-Key"] = nil
	if e.config.Secret != "" {
		request.Header.Set("Authorization", "Bearer "+e.config.Secret)
	}
	return request, nil
}

// call sends a request and decodes its answer. It fails with an *Error, or with the error of ctx.
func (e *endpoint) call(ctx context.Context, timeout time.Duration, path string, body, answer any) error {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		request, err := e.request(limited, path, body)
		if err != nil {
			return err
		}
		response, err := e.transport.RoundTrip(request)
		if err != nil {
			err = e.failed(err)
		} else {
			err = e.decode(response, answer)
		}
		if err != nil && ctx.Err() != nil {
			return ctx.Err()
		} else if err == nil || asError(err).Code != "too_many_requests" {
			return err
		}
		if sleep(limited, 5*pauseMin); limited.Err() != nil {
			return err
		}
	}
}

func (e *endpoint) decode(response *http.Response, answer any) error {
	defer response.Body.Close()
	content, err := io.ReadAll(io.LimitReader(response.Body, bytesMax))
	if err != nil {
		return e.failed(err)
	}
	status := response.StatusCode
	if status == http.StatusOK && json.Unmarshal(content, answer) == nil {
		return nil
	}
	var problem struct{ Code, Detail string }
	if json.Unmarshal(content, &problem) != nil || problem.Detail == "" {
		problem.Detail = fmt.Sprintf("status %d without the expected JSON; is this a member?", status)
	}
	return &Error{
		Status: status, Code: problem.Code, Detail: e.address + ": " + problem.Detail,
		temporary: status >= 500 || status == http.StatusRequestTimeout || problem.Code == "too_many_requests",
	}
}

// wrongDates replaces the text of x509, which has the current time and so differs with each try.
func wrongDates(cert *x509.Certificate) string {
	what, date := "expired at", cert.NotAfter
	if time.Now().Before(cert.NotAfter) {
		what, date = "is not valid before", cert.NotBefore
	}
	const advice = "renew the member's --http-cert or its CA, or correct this host's clock"
	return fmt.Sprintf("the certificate %q %s %s; %s", cert.Subject.String(), what, date.Format(time.RFC3339), advice)
}

// failed handles and describes a request that got no answer.
func (e *endpoint) failed(err error) *Error {
	if !errors.Is(err, context.Canceled) {
		// A firewall may have dropped the idle connections too, and each would cost a timeout.
		e.transport.CloseIdleConnections()
	}
	failure := &Error{Detail: e.address + ": " + err.Error()}
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired && invalid.Cert != nil:
		failure.untrusted = true
		failure.Detail = e.address + ": " + wrongDates(invalid.Cert)
	case errors.As(err, &x509.UnknownAuthorityError{}), errors.As(err, &x509.HostnameError{}),
		errors.As(err, &x509.CertificateInvalidError{}), errors.As(err, &x509.SystemRootsError{}):
		failure.untrusted = true
		failure.Detail += "; check the member's certificate and GMS_HTTP_CA"
	case e.socket != "" && errors.Is(err, os.ErrPermission):
		failure.Detail += "; see `gms run --socket-mode`"
	case os.IsTimeout(err):
		failure.temporary, failure.timedOut = true, true
		failure.Detail = e.address + ": no answer in time"
	default:
		failure.temporary = true
	}
	return failure
}

func (e *endpoint) unavailable(code, detail string) *Error {
	return &Error{Code: code, Detail: e.address + ": " + detail, temporary: true}
}

func (e *endpoint) memberTimeout(ctx context.Context) (time.Duration, error) {
	if e.memberTimeoutMs.Load() == 0 {
		var view struct {
			Timing struct {
				Ms int64 `json:"member_timeout_ms"`
			}
		}
		if err := e.call(ctx, e.config.Timeout, "/v1/view", nil, &view); err != nil {
			return 0, err
		}
		e.memberTimeoutMs.Store(view.Timing.Ms)
	}
	return millis(e.memberTimeoutMs.Load()), nil
}
