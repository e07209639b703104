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

entering := {"launch_nested_container_session", "attach_container_input"}

watching := {"view_container", "attach_container_output", "wait_nested_container"}

ending := {"kill_nested_container", "remove_nested_container"}

container_actions := ((entering | watching) | ending) | {"launch_nested_container"}

task_of_web := {"user": "nobody", "owner": "web", "framework": {"principal": "web"}}

test_members_enter_their_team_s_tasks if {
	granted(person("alice"), container_actions, task_of_web) == entering | watching
	granted(person("olga"), entering, task_of_web) == entering
	granted(person("vera"), container_actions, task_of_web) == set()
	granted(person("bob"), container_actions, task_of_web) == set()
	granted(person("ci"), entering, task_of_web) == set()
}

test_members_control_only_their_own_sessions if {
	granted(person("alice"), container_actions, object.union(task_of_web, {"owner": "alice"})) == (entering | watching) | ending
	granted(person("alice"), container_actions, object.union(task_of_web, {"owner": "operator"})) == set()
}

test_members_are_only_their_team_s_users if {
	granted(person("alice"), entering, object.union(task_of_web, {"user": "root"})) == set()
	granted(person("alice"), entering, object.union(task_of_web, {"user": "db"})) == set()
	granted(person("alice"), entering, object.union(task_of_web, {"user": "root", "user_scope": "container"})) == entering
	granted(person("bob"), entering, {"user": "root", "user_scope": "container", "owner": "db", "framework": {"principal": "db"}}) == set()
}
