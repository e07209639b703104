package mezzo.shipped_test

own_container := {"user": "web", "owner": "web", "framework": {"principal": "web"}}

test_teams_enter_only_their_own_containers if {
	every action in ["launch_nested_container", "launch_nested_container_session", "attach_container_input", "attach_container_output", "kill_nested_container"] {
		allowed(web, action, own_container)
		not allowed(web, action, object.union(own_container, {"owner": "operator"}))
		not allowed(web, action, object.union(own_container, {"framework": {"principal": "batch"}}))
	}
}

test_teams_gain_no_rights_in_containers if {
	count(denied(web, "launch_nested_container_session", object.union(own_container, {"user": "root"}))) == 1
	not allowed(web, "launch_nested_container_session", object.remove(own_container, ["user"]))
	not allowed(web, "launch_standalone_container", {"user": "web", "owner": "web"})
}
