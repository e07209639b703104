# Who may enter and control running containers.
package mezzo.authz

# Everybody may see, enter and control the containers of their own frameworks, as `mezzo exec` does. That excludes those that an
# administrator has started there, and other users than the team's. Only administrators may have standalone containers.
allow if {
	input.action in {"view_container", "attach_container_output", "wait_nested_container", "kill_nested_container", "remove_nested_container"}
	input.object.framework.principal == input.subject.principal
	input.object.owner == input.subject.principal
}

allow if {
	input.action in {"launch_nested_container", "launch_nested_container_session", "attach_container_input"}
	input.object.framework.principal == input.subject.principal
	input.object.owner == input.subject.principal
	own_user
}

# A team's owners and members may enter its tasks, too. They control the sessions that they have started there, but not each other's.
allow if {
	input.action in {"view_container", "attach_container_output", "wait_nested_container"}
	some team in joined_teams
	input.object.framework.principal == team
	input.object.owner in {team, input.subject.principal}
}

allow if {
	input.action in {"kill_nested_container", "remove_nested_container"}
	some team in joined_teams
	input.object.framework.principal == team
	input.object.owner == input.subject.principal
}

allow if {
	input.action in {"launch_nested_container_session", "attach_container_input"}
	some team in joined_teams
	input.object.framework.principal == team
	input.object.owner in {team, input.subject.principal}
	user_of_team(team)
}

# This is own_user for a team that isn't the subject.
user_of_team(team) if {
	some user in data.teams[team].users
	user != "root"
	input.object.user == user
}

user_of_team(team) if {
	object.get(data.teams[team], "user_namespaces", true) == true
	input.object.user_scope == "container"
}

deny contains "only a team's members may run commands in its tasks, only as the team's own users, and only administrators as root" if {
	input.action in {"launch_nested_container", "launch_nested_container_session"}
	input.subject.authenticated
	not admin
	not own_user
	not user_of_joined_team
}

user_of_joined_team if {
	some team in joined_teams
	input.object.framework.principal == team
	user_of_team(team)
}
