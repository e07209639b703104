# What people may see without owning it.
package mezzo.authz

# A team's owners, members and viewers may see its frameworks, its tasks and their files, which include the logs.
allow if {
	input.action == "view_framework"
	some team in viewed_teams
	input.object.principal == team
}

allow if {
	input.action in {"view_task", "view_executor", "access_sandbox"}
	some team in viewed_teams
	input.object.framework.principal == team
}

# Everybody may see roles, quotas, planned maintenance, settings and metrics.
allow if input.action in {"view_role", "get_quota", "get_maintenance_schedule", "get_maintenance_status", "view_flags"}

allow if {
	input.action == "get_endpoint_with_path"
	input.object.method in {"GET", "HEAD"}
}
