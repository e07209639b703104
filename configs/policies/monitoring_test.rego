package mezzo.shipped_test

import data.mezzo.authz

as_prometheus(action, target) := {
	"subject": {"principal": "mezzo-metrics", "authenticated": true, "groups": [], "claims": {"mezzo.metrics": "true"}},
	"action": action,
	"object": target,
}

test_prometheus_reads_metrics if {
	every question in [
		as_prometheus("get_endpoint_with_path", {"path": "/metrics", "method": "GET"}),
		as_prometheus("get_endpoint_with_path", {"path": "/prometheus-targets", "method": "GET"}),
		as_prometheus("view_scheduler", {"part": "metrics", "membership": "monitor"}),
	] {
		authz.allow with input as question
		count(authz.deny) == 0 with input as question
	}
}

test_prometheus_reads_nothing_else if {
	every question in [as_prometheus("view_flags", {}), as_prometheus("get_endpoint_with_path", {"path": "/containers", "method": "GET"})] {
		"this login may only read metrics" in authz.deny with input as question
	}
}
