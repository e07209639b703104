package health

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// transport sends a check's requests with the caller's credentials. Only those for listed job schedulers leave this process.
type transport struct {
	*checker

	caller *http.Request
	who    auth.Principal
}

func (t transport) RoundTrip(out *http.Request) (*http.Response, error) {
	r := out.Clone(out.Context())
	for _, name := range []string{"Authorization", "Cookie", "X-Forwarded-Proto", "X-Requested-With"} {
		r.Header[name] = t.caller.Header[name]
	}
	r.Host, r.TLS, r.RemoteAddr = t.caller.Host, t.caller.TLS, t.caller.RemoteAddr
	listed, _ := t.Schedulers.Get() // an invalid list is empty
	if !slices.ContainsFunc(listed.Schedulers, func(s team.Address) bool { return s.API == r.URL.Host }) {
		w := t.askMaster(r)
		return &http.Response{StatusCode: w.Code, Header: w.Header(), Body: io.NopCloser(bytes.NewReader(w.Body.Bytes())), Request: r}, nil
	}
	remoteauth.UseSession(r, nil)
	if t.who.IsAnonymous() || r.Header.Get("Authorization") == "" { // a scheduler trusts anonymous requests from its machine
		return nil, &leader.StatusError{Status: http.StatusUnauthorized, URL: r.URL.Host, Text: "the master has no login of yours for it"}
	}
	r.Host, r.URL.RawQuery, r.Header = "", "quiet", http.Header{"Authorization": r.Header["Authorization"]}
	return t.Transport.RoundTrip(r)
}

// askMaster answers a request in this process. All who may see plugins share an agent's answer, so that more pages don't mean
// more requests to agents. The alerts get their own answers, because a person's requests may be throttled.
func (t transport) askMaster(r *http.Request) *httptest.ResponseRecorder {
	if !strings.HasPrefix(r.URL.Path, "/agents/") {
		return t.serve(r)
	}
	if err := t.Control.CheckRead(r.Context(), t.who, "/plugins"); err != nil {
		w := httptest.NewRecorder()
		endpoint.Fail(w, endpoint.AccessError(err))
		return w
	}
	return shared(&t.calls, fmt.Sprint(r.URL.Path, t.who.Scheduler), func() *httptest.ResponseRecorder { return t.serve(r) })
}

func (t transport) serve(r *http.Request) (w *httptest.ResponseRecorder) {
	defer func() {
		if cause := recover(); cause != nil { // this is how the proxy for agents aborts a response
			w.Code, w.Body = http.StatusBadGateway, bytes.NewBufferString(fmt.Sprint(cause))
		}
	}()
	w = httptest.NewRecorder()
	t.api().ServeHTTP(w, r)
	return w
}
