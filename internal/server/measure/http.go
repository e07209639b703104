// Package measure has the Prometheus metrics of every daemon's server: those of its requests, and those of its gate.
//
// It imports prometheus/client_golang and internal/server/admit.
package measure

import (
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// HTTP counts requests and measures how long they take. It counts an event stream when it ends.
type HTTP struct {
	// Answered is called after each request, unless it's nil. Set it before the first one.
	Answered func(r *http.Request, status int, took time.Duration)

	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	open     prometheus.Gauge
}

// NewHTTP returns the metrics of a daemon's HTTP listener.
func NewHTTP() *HTTP {
	return &HTTP{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mezzo_http_requests_total", Help: "HTTP requests answered, by method and status.",
		}, []string{"method", "code"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "mezzo_http_request_seconds", Help: "Time to answer an HTTP request, without event streams.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 4, 9),
		}, []string{"method"}),
		open: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "mezzo_http_requests_open", Help: "HTTP requests in progress, including event streams.",
		}),
	}
}

// Describe implements prometheus.Collector.
func (h *HTTP) Describe(ch chan<- *prometheus.Desc) {
	h.requests.Describe(ch)
	h.seconds.Describe(ch)
	h.open.Describe(ch)
}

// Collect implements prometheus.Collector.
func (h *HTTP) Collect(ch chan<- prometheus.Metric) {
	h.requests.Collect(ch)
	h.seconds.Collect(ch)
	h.open.Collect(ch)
}

// Wrap returns a handler that calls next and measures it.
func (h *HTTP) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.open.Inc()
		begin := time.Now()
		record := &recorder{ResponseWriter: w, status: http.StatusOK}
		defer func() {
			h.open.Dec()
			if h.Answered != nil {
				h.Answered(r, record.status, time.Since(begin))
			}
			method := methodLabel(r.Method)
			h.requests.WithLabelValues(method, strconv.Itoa(record.status)).Inc()
			if !record.flushed {
				h.seconds.WithLabelValues(method).Observe(time.Since(begin).Seconds())
			}
		}()
		next.ServeHTTP(record, r)
	})
}

// maxAccept limits the Accept header, because promhttp parses long ones slowly. Prometheus sends about 300 bytes.
const maxAccept = 1 << 10

// Handler returns a handler that serves all metrics of g in Prometheus's format. If the Accept header is very long, it uses the text format.
func Handler(g prometheus.Gatherer) http.Handler {
	serve := promhttp.HandlerFor(g, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(r.Header.Get("Accept")) > maxAccept {
			r = r.Clone(r.Context())
			r.Header.Del("Accept")
		}
		serve.ServeHTTP(w, r)
	})
}

// methodLabel returns the label for a method. Clients can make up methods, so all unknown ones have the same label.
func methodLabel(method string) string {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodDelete, http.MethodOptions:
		return method
	}
	return "other"
}

// recorder records the status of a response, and whether it was a stream.
type recorder struct {
	http.ResponseWriter
	status  int
	flushed bool
}

// WriteHeader records the status.
func (r *recorder) WriteHeader(status int) {
	r.status = status
	r.ResponseWriter.WriteHeader(status)
}

// FlushError flushes the response. Only streams do this, so it marks the response as one.
func (r *recorder) FlushError() error {
	r.flushed = true
	return http.NewResponseController(r.ResponseWriter).Flush()
}

// Unwrap lets http.ResponseController reach the connection.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }
