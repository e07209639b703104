package mezzo.shipped_test

new_version := {"kind": "isolator", "name": "mine", "version": "1.1.0", "agent_id": "a1"}

test_only_administrators_change_plugin_versions if {
	allowed(operator, "change_plugin_version", new_version)
	not allowed(web, "change_plugin_version", new_version)
	not allowed(platform, "change_plugin_version", new_version)
}

test_executors_of_administrators_change_no_plugin_versions if {
	executor := object.union(operator, {"claims": {"executor_user": "web"}})
	not allowed(executor, "change_plugin_version", new_version)
}
