package proxy

import (
	"io"
	"maps"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server"
)

// Handle answers a request for /agents/ID/PATH with the agent's response to PATH. Its route needs
// endpoint.MessageOrStream.
func (p *Proxy) Handle(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	_, rest, _ := strings.Cut(r.URL.Path, Path+"/")
	agent, rest, _ := strings.Cut(rest, "/")
	control := http.NewResponseController(w)
	r = r.Clone(r.Context())
	r.URL.Path = "/" + rest
	switch {
	case r.Method == http.MethodPut && r.URL.Path != "/volumes/import" && !strings.HasPrefix(r.URL.Path, "/machine/"):
		return endpoint.Errorf(http.StatusMethodNotAllowed, "Only /volumes/import and /machine accept PUT")
	case r.ContentLength == 0:
		r.Body = nil
	case r.Method == http.MethodPut:
		// After a failed read, the server would reset the connection at once, and a client that still sends would miss why it was refused.
		body := detached(r.Body, maxFrame) // the response is short, so it leaves room for this buffer
		defer body.interrupt(control, time.Second)
		r.Body = body
	case endpoint.MessageOrStream.IsStream(r):
		body := detached(r.Body, maxRead)
		defer body.interrupt(control, 0) // a stream has no read deadline
		r.Body = body
	default:
		r.Body = detached(r.Body, maxRead)
	}
	resp, err := p.Do(who, agent, r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	maps.Copy(w.Header(), resp.Header)
	w.WriteHeader(resp.StatusCode)
	out := io.Writer(w)
	if resp.ContentLength < 0 {
		_ = control.Flush()
		out = endpoint.Flushing(w)
	}
	if _, err := io.CopyBuffer(out, resp.Body, make([]byte, maxFrame)); err != nil {
		panic(http.ErrAbortHandler) // so that the client doesn't take a part for the whole
	}
	for _, name := range []string{endpoint.WaitStatusTrailer, server.DigestTrailer} {
		if value := resp.Trailer.Get(name); value != "" {
			w.Header().Set(http.TrailerPrefix+name, value)
		}
	}
	return nil
}

// responseHeaders are those of an agent that clients get to see.
var responseHeaders = []string{
	"Accept-Ranges", "Allow", "Content-Disposition", "Content-Encoding", "Content-Length", "Content-Range", "Last-Modified",
	"Message-Content-Type", "Retry-After",
}

// harmless matches the media types that browsers don't run or render.
var harmless = regexp.MustCompile(`^(application/(json|x-protobuf|recordio)|text/plain)(; ?\w+=[\w.-]+)*$`)

// defuse makes a response safe for the origin of the web UI, whatever the agent has sent. It can't run scripts, set cookies,
// ask for a password, or send the client and its credentials elsewhere.
func defuse(resp *http.Response, agent string) error {
	switch status := resp.StatusCode; {
	case status == http.StatusUnauthorized:
		return endpoint.Errorf(http.StatusForbidden,
			"Agent %s requires authentication, but the master doesn't know who you are; sign in, or add an authentication block to the master", agent)
	case status < 200, status/100 == 3, status == http.StatusProxyAuthRequired, status > 599:
		return endpoint.Errorf(http.StatusBadGateway, "Agent %s responded with the unexpected status %d", agent, status)
	}
	media := resp.Header.Get("Content-Type")
	if !harmless.MatchString(media) {
		media = "application/octet-stream"
	}
	h := only(resp.Header, responseHeaders)
	h.Set("Content-Type", media)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Security-Policy", "sandbox allow-downloads; default-src 'none'; frame-ancestors 'none'")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	resp.Header = h
	return nil
}
