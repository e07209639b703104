# What people may see without owning it.
package mezzo.authz

# A team's members, and the people in its viewer_groups, may see its frameworks, its tasks and their files.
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

viewed_teams contains name if {
	count(input.subject.groups) > 0
	some name, team in data.teams
	in_one_of(team.viewer_groups)
}

# A team lists its members as principals, and as "group:NAME". A principal with such a name isn't in that group.
viewed_teams contains name if {
	not startswith(input.subject.principal, "group:")
	some name, team in data.teams
	input.subject.principal in team.members
}

viewed_teams contains name if {
	count(input.subject.groups) > 0
	some name, team in data.teams
	some member in team.members
	startswith(member, "group:")
	trim_prefix(member, "group:") in input.subject.groups
}

# Everybody may see roles, quotas, planned maintenance, settings and metrics.
allow if input.action in {"view_role", "get_quota", "get_maintenance_schedule", "get_maintenance_status", "view_flags"}

allow if {
	input.action == "get_endpoint_with_path"
	input.object.method in {"GET", "HEAD"}
}
