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

test_only_administrators_run_steps_on_machines if {
	every action in ["upgrade_cluster", "reboot_cluster", "rotate_cluster"] {
		allowed(operator, action, {"id": "a1"})
		not allowed(web, action, {"id": "a1"})
		not allowed(platform, action, {"id": "a1"})
		not allowed(object.union(operator, {"claims": {"executor_user": "web"}}), action, {"id": "a1"})
	}
}
