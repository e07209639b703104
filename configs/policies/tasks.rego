# Who may run, see and kill tasks, and as which users. Other files deny what a task must not ask for.
package mezzo.authz

# Everybody may control and see their own frameworks and tasks.
allow if {
	input.action in {"kill_task", "view_task", "view_executor", "access_sandbox"}
	input.object.framework.principal == input.subject.principal
}

# Everybody may run tasks in their own frameworks. On the machine, they may only be the users that data.json lists for their team,
# and never root. Don't list users who can use sudo or Docker: they can become root.
allow if {
	input.action == "run_task"
	input.object.framework.principal == input.subject.principal
	own_user
}

own_user if input.object.user in users

# If a task with an image needs another user, even root, Mezzo asks whether it may have that user in a user namespace, without rights on
# the machine. That's how teams run stock images. To deny it to a team, set "user_namespaces": false in data.json.
own_user if {
	input.object.user_scope == "container"
	team := data.teams[input.subject.principal]
	object.get(team, "user_namespaces", true) == true
}

# This is the reason that users see if a task has the wrong user.
deny contains "teams may run tasks only as their own users, and only administrators as root; set the user of the task or the framework" if {
	input.action == "run_task"
	input.subject.authenticated
	not admin
	not own_user
}

users contains user if {
	some user in data.teams[input.subject.principal].users
	user != "root"
}

# An administrator's executor may keep its own user.
users contains input.subject.claims.executor_user if {
	listed_admin
	unprivileged_executor
}
