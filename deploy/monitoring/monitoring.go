// Package monitoring has the shipped alerts, for `mezzo install monitoring`.
package monitoring

import _ "embed"

// Alerts are rules for Prometheus.
//
//go:embed alerts.yml
var Alerts string
