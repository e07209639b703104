package rest

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
)

const forwardedHeader = "Mezzo-Forwarded"

// IsForwarded reports whether another server has passed a request on with Forward.
func IsForwarded(r *http.Request) bool { return r.Header.Get(forwardedHeader) != "" }

// Forward proxies a request to the leader. The caller must cancel the request's context if the leader changes.
func Forward(w http.ResponseWriter, r *http.Request, target *url.URL, peers http.RoundTripper) (err error) {
	(&httputil.ReverseProxy{
		Transport: peers,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(target)
			p.Out.Header.Set(forwardedHeader, "1")
			p.Out.Header[addressHeader] = p.In.Header[addressHeader]
			p.Out.Header.Del("Origin")                                   // we've checked Origin, and it wouldn't match the leader's address
			p.Out.Header["Authorization"] = p.In.Header["Authorization"] // restore it: the proxy drops any field listed in Connection
		},
		ModifyResponse: func(answer *http.Response) error {
			// Use the leader's header fields instead of ours: browsers ignore Cross-Origin-Resource-Policy if it appears twice.
			for name := range answer.Header {
				w.Header().Del(name)
			}
			return nil
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, cause error) {
			err = fmt.Errorf("ask the leader: %w", cmp.Or(context.Cause(r.Context()), cause))
		},
	}).ServeHTTP(w, r)
	return err
}
