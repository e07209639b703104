// Package monitoring has the alerting rules that `mezzo install monitoring` installs, and the routes of alerts to teams.
package monitoring

import _ "embed"

// Alerts are rules for Prometheus.
//
//go:embed alerts.yml
var Alerts string
