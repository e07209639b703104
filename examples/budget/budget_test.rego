package mezzo.budget_test

import data.mezzo.authz

spent(action, object, used) if {
	reasons := authz.deny with input as {"subject": {"principal": "ml", "authenticated": true}, "action": action, "object": object}
		with data.budgets as {"research": {"gpus": 1000}, "interns": {"gpus": 0}}
		with data.teams as {"ml": {"role": "research/ml"}, "shop": {"role": "shop"}}
		with data.monthly_usage as {"research": {"gpus": used}, "shop": {"gpus": 5000}}
	some reason in reasons
	contains(reason, "has spent this month's budget")
}

task(role, amounts) := {"role": role, "amounts": amounts}

test_a_spent_budget_denies_tasks if {
	not spent("run_task", task("research", {"gpus": 1}), 999.9)
	spent("run_task", task("research", {"gpus": 1}), 1000)
}

test_a_budget_covers_only_its_role_and_those_below_it if {
	spent("run_task", task("research/new/one", {"gpus": 1}), 1000)
	not spent("run_task", task("research2", {"gpus": 1}), 1000)
	not spent("run_task", task("shop", {"gpus": 1}), 1000)
}

test_a_budget_covers_only_its_resource if not spent("run_task", task("research", {"cpus": 8}), 1000)

test_a_budget_of_zero_needs_no_use if spent("run_task", task("interns", {"gpus": 1}), 0)

test_a_spent_budget_denies_jobs[action] if {
	some action in ["run_job", "dispatch_job"]
	spent(action, {"team": "ml", "task": {"amounts": {"gpus": 1}}}, 1000)
	not spent(action, {"team": "ml", "task": {"amounts": {"gpus": 1}}}, 10)
	not spent(action, {"team": "ml", "task": {"amounts": {"cpus": 1}}}, 1000)
	not spent(action, {"team": "shop", "task": {"amounts": {"gpus": 1}}}, 1000)
}

test_jobs_can_still_be_stopped if not spent("stop_job", {"team": "ml", "task": {"amounts": {"gpus": 1}}}, 1000)

called_invalid(role, budgets) if {
	reasons := authz.deny with input as {"subject": {"principal": "ml"}, "action": "run_task", "object": task(role, {"cpus": 1})}
		with data.budgets as {"research": budgets}
	some reason in reasons
	contains(reason, "is invalid")
}

test_a_mistyped_budget_says_so[budgets] if {
	some budgets in [{"cpus": "0.1"}, {"cpu": 0.1}, 100]
	called_invalid("research/ml", budgets)
	not called_invalid("shop", budgets)
}

test_a_correct_budget_is_valid if not called_invalid("research", {"cpus": 0.1, "gpus": 5})
