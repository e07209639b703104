package mezzo.shipped_test

test_only_some_teams_use_gpus if {
	task := {"user": "web", "resources": ["cpus", "gpus"], "framework": {"principal": "web"}}
	some reason in denied(web, "run_task", task)
	contains(reason, "GPUs")
	allowed(web, "run_task", object.union(task, {"resources": ["cpus"]}))
	allowed(operator, "run_task", task)
	allowed(nobody, "run_task", task)
	research := {"principal": "research", "authenticated": true}
	allowed(research, "run_task", {"user": "research", "resources": ["gpus"], "framework": {"principal": "research"}})
}

test_teams_exceed_only_the_listed_requests if {
	task := {"user": "web", "framework": {"principal": "web"}}
	allowed(web, "run_task", object.union(task, {"limits": ["cpus"]}))
	not allowed(web, "run_task", object.union(task, {"limits": ["cpus", "mem"]}))
	research := {"principal": "research", "authenticated": true}
	allowed(research, "run_task", {"user": "research", "limits": ["mem"], "framework": {"principal": "research"}})
	not allowed(research, "run_task", {"user": "research", "limits": ["cpus"], "framework": {"principal": "research"}})
	allowed(operator, "run_task", object.union(task, {"limits": ["cpus", "mem"]}))
}
