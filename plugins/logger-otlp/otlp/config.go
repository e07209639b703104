package otlp

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlplog/otlploghttp"
	"golang.org/x/net/http/httpguts"

	"github.com/mezzo-cluster/mezzo/plugins/internal/remote"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// Config is the plugin's config block.
type Config struct {
	Endpoint    string `config:"endpoint,required" doc:"The URL that accepts OTLP over HTTP, such as https://logs.example.com:4318. Without a path, /v1/logs is added."`
	HeadersFile string `config:"headers_file" doc:"A file with headers for each request, such as a token. Each line has the form Name: value."`
	CAFile      string `config:"ca_file" doc:"A PEM file with the authorities that may sign the receiver's certificate. The default is those of the machine."`
	Insecure    bool   `config:"insecure" doc:"Allows an http:// endpoint that isn't on loopback. The output of tasks then crosses the network unencrypted."`

	OmitInstanceID bool `config:"omit_instance_id" doc:"Leaves out the attribute service.instance.id. Set it for Loki, where each task would otherwise use up one of a limited number of streams."`
}

// requestTimeout matches the default timeout of OpenTelemetry's exporters.
const requestTimeout = 10 * time.Second

// newExporter returns an exporter that doesn't retry, because the agent does.
func (c Config) newExporter(ctx context.Context) (*otlploghttp.Exporter, error) {
	endpoint, err := c.endpoint()
	if err != nil {
		return nil, sdk.ConfigError(err, "endpoint")
	}
	headers, err := readHeaders(c.HeadersFile)
	if err != nil {
		return nil, sdk.ConfigError(err, "headers_file")
	}
	trust, err := pemfile.Trust(c.CAFile)
	if err != nil {
		return nil, sdk.ConfigError(err, "ca_file")
	}
	connections := http.DefaultTransport.(*http.Transport).Clone()
	connections.TLSClientConfig = trust
	return otlploghttp.New(ctx,
		otlploghttp.WithEndpointURL(endpoint.String()), otlploghttp.WithHeaders(headers),
		otlploghttp.WithCompression(otlploghttp.GzipCompression), otlploghttp.WithRetry(otlploghttp.RetryConfig{}),
		otlploghttp.WithHTTPClient(&http.Client{Transport: &transport{next: connections}, Timeout: requestTimeout}),
	)
}

func (c Config) endpoint() (*url.URL, error) {
	u, err := url.Parse(c.Endpoint)
	switch {
	case err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http":
		return nil, errors.New("must be a URL such as https://logs.example.com:4318")
	case u.User != nil || u.RawQuery != "":
		return nil, errors.New("must not have a user or a query; put credentials into headers_file")
	case remote.InClearText(u) && !c.Insecure:
		return nil, errors.New("the output of tasks would cross the network unencrypted; use https://, or set insecure = true")
	case u.Path == "" || u.Path == "/":
		u.Path = "/v1/logs"
	}
	return u, nil
}

func readHeaders(file string) (map[string]string, error) {
	headers := map[string]string{}
	if file == "" {
		return headers, nil
	}
	text, err := textfile.Read(file)
	if err != nil {
		return nil, err
	}
	for n, line := range strings.Split(string(text), "\n") {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		name, value, found := strings.Cut(line, ":")
		if !found || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, fmt.Errorf("line %d of %s must have the form Name: value", n+1, file) // don't quote the line: it may be a secret
		}
		headers[name] = strings.TrimSpace(value)
	}
	return headers, nil
}
