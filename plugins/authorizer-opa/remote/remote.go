// Package remote talks to the servers for bundles and decision logs. It imports only the SDK.
package remote

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// Config has the attributes that describe a server.
type Config struct {
	URL       string `config:"url" doc:"The address at a server. It needs HTTPS, except on a loopback address."`
	TokenFile string `config:"token_file" doc:"File with a bearer token for the server. It's read for each request."`
	CAFile    string `config:"ca_file" doc:"PEM file with the CAs of the server. The default is those of the machine."`
}

// timeout limits a request. A plugin that starts has to answer its host soon.
const timeout = 4 * time.Second

// Server is an address to send requests to. It follows no redirects.
type Server struct {
	config Config
	client *http.Client
}

// New returns a server without connecting. Its errors refer to the attributes of block.
func New(c Config, block string) (*Server, error) {
	u, err := url.Parse(c.URL)
	if err != nil || u.Host == "" || u.Scheme != "https" && (u.Scheme != "http" || !net.ParseIP(u.Hostname()).IsLoopback()) {
		return nil, sdk.ConfigError(errors.New("must begin with https://, or with http:// and a loopback address"), block, "url")
	}
	settings, err := pemfile.Trust(c.CAFile)
	if err != nil {
		return nil, sdk.ConfigError(err, block, "ca_file")
	}
	return &Server{c, &http.Client{
		Timeout:       timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: settings, IdleConnTimeout: time.Minute, DisableCompression: true},
	}}, nil
}

// Do sends a request. Its errors leave out the URL, which may contain a secret.
func (s *Server) Do(ctx context.Context, method string, header http.Header, body []byte) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, s.config.URL, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header = header
	if s.config.TokenFile != "" {
		token, err := textfile.Read(s.config.TokenFile)
		if err != nil {
			return nil, err
		}
		r.Header.Set("Authorization", "Bearer "+string(bytes.TrimSpace(token)))
	}
	resp, err := s.client.Do(r)
	return resp, errors.Unwrap(err)
}
