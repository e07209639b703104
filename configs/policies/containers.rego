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

deny contains "teams may run commands in their tasks only as their own users, and only administrators as root" if {
	input.action in {"launch_nested_container", "launch_nested_container_session"}
	input.subject.authenticated
	not admin
	not own_user
}
