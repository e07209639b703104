# The tasks of personal jobs, such as workspaces. Only their person and their team's owners may enter them, or read their files.
# The job scheduler names the person in a label, which no job can set.
package mezzo.authz

entering_actions := {
	"launch_nested_container", "launch_nested_container_session", "attach_container_input", "attach_container_output",
	"kill_nested_container", "remove_nested_container",
}

deny contains "the task is personal; only the person who started it and the team's owners may enter it" if {
	input.action in entering_actions
	kept_from_personal_tasks
	input.object.executor.labels["mezzo.person"] != input.subject.principal
}

deny contains "the task is personal; only the person who started it and the team's owners may read its logs and files" if {
	input.action == "access_sandbox"
	kept_from_personal_tasks
	input.object.labels["mezzo.person"] != input.subject.principal
}

# A task that was started before its team had personal_users has no label, but may run as somebody's account.
deny contains "the task runs as another person; only that person and the team's owners may enter it or read its files" if {
	input.action in (entering_actions | {"access_sandbox"})
	kept_from_personal_tasks
	some team in viewed_teams
	data.teams[team].personal_users == true
	input.object.framework.principal == team
	some user in data.teams[team].users
	not user in {input.subject.principal, "nobody"}
	input.object.user == user
}

# The job scheduler signs in as the framework's principal, and enters tasks to update their files.
kept_from_personal_tasks if {
	input.subject.authenticated
	not admin
	input.object.framework.principal != input.subject.principal
	not input.object.framework.principal in owned_teams
}

# Before the job scheduler accepts a personal job, it asks about this operation, which no real request has. Unless it gets this
# very reason, it refuses the job. So no job seems to be private in a cluster whose policies lack the rules above.
deny contains "these policies protect personal tasks" if {
	input.action == "run_job"
	input.object.operation == "probe_personal"
}
