package mezzo.shipped_test

test_teams_use_only_their_capabilities if {
	task := {"user": "web", "capabilities": ["CAP_NET_RAW"], "framework": {"principal": "web"}}
	not allowed(web, "run_task", task)
	allowed(operator, "run_task", task)
	allowed(nobody, "run_task", task)
	research := {"principal": "research", "authenticated": true}
	own := {"user": "research", "framework": {"principal": "research"}}
	allowed(research, "run_task", object.union(own, {"capabilities": ["CAP_NET_RAW"]}))
	not allowed(research, "run_task", object.union(own, {"capabilities": ["CAP_NET_RAW", "CAP_SETUID"]}))
}

test_teams_use_only_their_seccomp_profiles if {
	task := {"user": "web", "seccomp_profile": "unconfined", "framework": {"principal": "web"}}
	not allowed(web, "run_task", task)
	allowed(operator, "run_task", task)
	allowed(nobody, "run_task", task)
	research := {"principal": "research", "authenticated": true}
	own := {"user": "research", "framework": {"principal": "research"}}
	allowed(research, "run_task", object.union(own, {"seccomp_profile": "perf.json"}))
	not allowed(research, "run_task", object.union(own, {"seccomp_profile": "unconfined"}))
}

test_only_administrators_run_privileged_containers if {
	task := {"user": "web", "framework": {"principal": "web"}}
	not allowed(web, "run_task", object.union(task, {"privileges": ["privileged"]}))
	not allowed(web, "run_task", object.union(task, {"privileges": ["agent_pid"]}))
	allowed(operator, "run_task", object.union(task, {"privileges": ["privileged", "agent_ipc"]}))
}
