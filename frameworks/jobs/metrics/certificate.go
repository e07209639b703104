package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/certificate"
	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
)

func collectCertificates(ch chan<- prometheus.Metric, t Team, stored certificate.Stored, now time.Time) {
	sent := map[string]bool{}
	for _, j := range t.State.Jobs() {
		for _, c := range stored.Statuses(t.Name, j, now) {
			if c.Source != "" && !sent[c.Host] {
				certificateExpiry.send(ch, float64(c.Expires.Unix()), t.Name, c.Host)
				certificateStart.send(ch, float64(c.Starts.Unix()), t.Name, c.Host)
				sent[c.Host] = true
			}
		}
	}
}

// OwnCertificate returns a collector for the dates of the scheduler's certificate. It reads the files at each scrape, because a
// renewal replaces them. Without the files, it reports nothing.
func OwnCertificate(certFile, keyFile string) prometheus.Collector {
	return prometheus.CollectorFunc(func(ch chan<- prometheus.Metric) {
		if pair, err := pemfile.KeyPair(certFile, keyFile); err == nil {
			ownExpiry.send(ch, float64(pair.Leaf.NotAfter.Unix()))
			ownStart.send(ch, float64(pair.Leaf.NotBefore.Unix()))
		}
	})
}
