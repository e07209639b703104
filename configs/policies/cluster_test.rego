package mezzo.shipped_test

new_attribute := {"block": "all", "daemon": "agent", "path": "agent.attributes.pool", "new": `"cad"`, "value": "cad"}

test_only_administrators_change_the_cluster if {
	allowed(operator, "change_cluster", new_attribute)
	not allowed(web, "change_cluster", new_attribute)
	not allowed(platform, "change_cluster", {})
}

test_schedulers_and_executors_dont_change_the_cluster if {
	not allowed(object.union(web, {"claims": {"mezzo.scheduler": "true"}}), "change_cluster", new_attribute)
	not allowed(object.union(operator, {"claims": {"executor_user": "web"}}), "change_cluster", new_attribute)
}
