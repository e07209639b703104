# Monthly budgets. Add this file to the shipped policies, and the budgets to their data.json, in resource-hours by role:
#
#   "budgets": {"research": {"gpus": 1000}}
#
# A budget covers the roles below its role, too. Tasks that already run go on. docs/usage.md says more.
package mezzo.authz

deny contains sprintf("role %s has spent this month's budget of %v hours of %s", [role, budget, resource]) if {
	input.action in {"run_task", "run_job", "dispatch_job"}
	some role, resource
	budget := data.budgets[role][resource]
	used_this_month(role, resource) >= budget
	charged_to(role, resource)
}

# A mistyped budget would never be spent, so its role can start nothing until it's corrected. Add your own resources to the list.
deny contains sprintf("the budget %v of role %s is invalid: write it like {\"cpus\": 100}", [budgets, role]) if {
	input.action in {"run_task", "run_job", "dispatch_job"}
	some role, budgets in data.budgets
	not valid_budgets(budgets)
	runs_in(role)
}

valid_budgets(budgets) if {
	is_object(budgets)
	every resource, budget in budgets {
		resource in {"cpus", "gpus", "mem", "disk"}
		is_number(budget)
	}
}

runs_in(role) if within(input.object.role, role)

runs_in(role) if within(data.teams[input.object.team].role, role)

default used_this_month(_, _) := 0

used_this_month(role, resource) := data.monthly_usage[role][resource]

# This rule enforces the budget, for the tasks of all frameworks, the job scheduler included.
charged_to(role, resource) if {
	input.action == "run_task"
	within(input.object.role, role)
	input.object.amounts[resource] > 0
}

# This one refuses a job when it's submitted, so that people needn't wait for its tasks to be denied.
charged_to(role, resource) if {
	input.action != "run_task"
	within(data.teams[input.object.team].role, role)
	input.object.task.amounts[resource] > 0
}
