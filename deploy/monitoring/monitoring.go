// Package monitoring embeds the alerting rules that `mezzo install monitoring` installs.
package monitoring

import _ "embed"

// Alerts are rules for Prometheus.
//
//go:embed alerts.yml
var Alerts string
