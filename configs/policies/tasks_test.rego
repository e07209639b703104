package mezzo.shipped_test

import data.mezzo.authz

test_teams_control_only_their_own_tasks[action] if {
	some action in ["run_task", "kill_task", "view_task", "view_executor", "access_sandbox"]
	allowed(web, action, {"user": "web", "framework": {"principal": "web"}})
	not allowed(web, action, {"framework": {"principal": "batch"}})
	not allowed(web, action, {"framework": {}})
	not allowed(web, action, {})
}

test_only_administrators_run_tasks_as_root if {
	count(denied(web, "run_task", {"user": "root"})) == 1
	not allowed(web, "run_task", {"framework": {"principal": "web"}})
	not allowed(web, "run_task", {"user": "root", "framework": {"principal": "web"}})
	allowed(web, "run_task", {"user": "web", "framework": {"principal": "web"}})
}

test_teams_run_tasks_as_their_own_users if {
	batch := {"principal": "batch", "authenticated": true}
	own := {"framework": {"principal": "web"}}
	allowed(web, "run_task", object.union(own, {"user": "web"}))
	not allowed(web, "run_task", object.union(own, {"user": "batch"}))
	allowed(operator, "run_task", {"user": "batch", "framework": {"principal": "operator"}})
	not allowed(batch, "run_task", {"user": "batch", "framework": {"principal": "batch"}})
	allowed(nobody, "run_task", {"user": "batch"})
}

test_teams_are_any_user_only_in_a_user_namespace if {
	own := {"user": "root", "user_scope": "container", "owner": "web", "framework": {"principal": "web"}}
	every action in ["run_task", "launch_nested_container_session", "attach_container_input"] {
		allowed(web, action, own)
		not allowed(web, action, object.union(own, {"user_scope": "machine"}))
		not allowed(platform, action, own)
	}
	not allowed(web, "run_task", object.union(own, {"host_paths": ["/etc"]}))
	not allowed({"principal": "stranger", "authenticated": true}, "run_task", object.union(own, {"framework": {"principal": "stranger"}}))
	not authz.allow with input as {"subject": web, "action": "run_task", "object": own}
		with data.teams as {"web": {"user_namespaces": false}}
}
