# What the Prometheus of `mezzo install monitoring` may do.
package mezzo.authz

# Its login has this claim. Other rules let it read metrics, and this one takes away what else everybody may do.
deny contains "this login may only read metrics" if {
	input.subject.claims["mezzo.metrics"] == "true"
	not reads_metrics
}

reads_metrics if {
	input.action == "get_endpoint_with_path"
	input.object.path in {"/metrics", "/metrics/snapshot", "/prometheus-targets"}
}

reads_metrics if {
	input.action == "view_scheduler"
	input.object.part == "metrics"
}
