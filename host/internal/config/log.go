package config

import (
	"cmp"
	"errors"
	"net/url"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
)

// Log is the log block.
type Log telemetry.LogConfig

func newLog() Log { return Log{Level: "info", Format: "text", MaxSize: 100 << 20, MaxFiles: 10} }

func (l *Log) fields() []field {
	return []field{
		oneOf("level", &l.Level, "debug", "info", "warn", "error"),
		oneOf("format", &l.Format, "text", "json"),
		path("file", &l.File),
		size("max_size", &l.MaxSize).and(func() error {
			if l.MaxSize < 1<<20 {
				return errors.New("must be at least 1MiB")
			}
			return nil
		}),
		count("max_files", &l.MaxFiles, 1),
		boolean("quiet", &l.Quiet),
		path("external_file", &l.ExternalFile),
		boolean("requests", &l.Requests),
	}
}

// Tracing is the tracing block.
type Tracing struct {
	// Endpoint is the URL of a collector for OTLP over HTTP. Without a path, /v1/traces is added.
	Endpoint string
	// Headers are sent with each request to the collector, such as an API key.
	Headers map[string]string
	// SampleOneIn makes a master trace one in this many calls, unless the framework decides. 0 leaves it to the frameworks.
	SampleOneIn int
}

func newTracing() *Tracing { return &Tracing{SampleOneIn: 1} }

func (t *Tracing) fields() []field {
	return []field{
		text("endpoint", &t.Endpoint).and(func() error {
			u, err := url.Parse(t.Endpoint)
			if err != nil || u.Host == "" || u.User != nil || u.Scheme != "http" && u.Scheme != "https" {
				return errors.New(`must be a URL such as "http://127.0.0.1:4318", without a password`)
			}
			u.Path = cmp.Or(strings.TrimSuffix(u.Path, "/"), "/v1/traces")
			t.Endpoint = u.String()
			return nil
		}).must(),
		secretMap("headers", &t.Headers),
		count("sample_one_in", &t.SampleOneIn, 0),
	}
}
