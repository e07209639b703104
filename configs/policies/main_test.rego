# Tests for the shipped policies. Run them with `mezzo policy test` and this folder.
#
# Tests in this package don't see what your own files add to the shipped rules, so those can't break them. Put your tests in
# another package, such as mezzo.authz_test. They see all files, and can import the helpers below.
package mezzo.shipped_test

import data.mezzo.authz

web := {"principal": "web", "authenticated": true, "claims": {}}

operator := {"principal": "operator", "authenticated": true, "claims": {}}

nobody := {"authenticated": false, "claims": {}}

teams := {
	"web": {"roles": ["eng/web"], "volume_roles": ["all"], "users": ["web"], "host_paths": ["/srv/web"], "volumes": ["nfs/web-", "local/web-", "nfs/web-shop-public-"], "volume_options": ["node_stage_secrets=password"], "reserve": true, "shrink": true},
	"batch": {"roles": ["batch"], "volumes": ["local/batch-"], "images": ["debian:stable", "registry.example.com/batch/"]},
	"research": {"roles": ["research"], "users": ["research"], "gpus": true, "capabilities": ["CAP_NET_RAW"], "seccomp_profiles": ["perf.json"], "limits": ["mem"]},
	"web-shop": {"users": ["shop"], "volumes": ["local/web-shop-", "nfs/web-shop-"]},
	"platform": {"roles": ["eng", "eng/web/proxy", "batch"], "users": ["platform"], "reserve": true},
}

platform := {"principal": "platform", "authenticated": true, "claims": {}}

# allowed is true if a subject may do something. The tests use their own data instead of data.json.
allowed(subject, action, object) if {
	authz.allow with input as {"subject": subject, "action": action, "object": object}
		with data.admins as ["operator"]
		with data.teams as teams
	count(denied(subject, action, object)) == 0
}

# denied has the reasons why a request is denied.
denied(subject, action, object) := texts if {
	texts := authz.deny with input as {"subject": subject, "action": action, "object": object}
		with data.admins as ["operator"]
		with data.teams as teams
}

test_everything_is_allowed_without_authentication if {
	allowed(nobody, "run_task", {"user": "root"})
	allowed(nobody, "teardown_framework", {"principal": "web"})
}

test_administrators_may_do_everything if {
	allowed(operator, "run_task", {"user": "root", "framework": {"principal": "web"}})
	allowed(operator, "teardown_framework", {"principal": "web"})
	allowed(operator, "kill_task", {"framework": {"principal": "web"}})
	allowed(operator, "get_endpoint_with_path", {"path": "/plugins/reload", "method": "POST"})
}

member(action, object) := {"subject": {"principal": "person", "groups": ["staff"], "authenticated": true}, "action": action, "object": object}

test_groups_of_administrators if {
	request := member("run_task", {"user": "root"})
	authz.allow with input as request with data.admin_groups as ["staff"]
	count(authz.deny) == 0 with input as request with data.admin_groups as ["staff"]
	not authz.allow with input as request with data.admin_groups as ["sre"]
}

executor_of(subject, user) := object.union(subject, {"claims": {"executor_user": user}})

test_only_root_executors_are_administrators if {
	task := {"user": "spark", "framework": {"principal": "operator"}}
	allowed(executor_of(operator, "spark"), "run_task", task)
	not allowed(executor_of(operator, "spark"), "run_task", object.union(task, {"user": "web"}))
	not allowed(executor_of(operator, "spark"), "run_task", object.union(task, {"volumes": ["nfs/web-data"]}))
	allowed(executor_of(operator, "root"), "run_task", object.union(task, {"host_paths": ["/etc"]}))
	not allowed(executor_of(web, "spark"), "run_task", {"user": "spark", "framework": {"principal": "web"}})
}

test_executors_get_no_rights_from_groups_of_administrators if {
	person := {"principal": "person", "groups": ["staff"], "authenticated": true}
	task := {"user": "spark", "framework": {"principal": "person"}}
	mounting := object.union(task, {"host_paths": ["/etc"]})
	not allowed(executor_of(person, "spark"), "run_task", mounting) with data.admin_groups as ["staff"]
	allowed(executor_of(person, "spark"), "run_task", task) with data.admin_groups as ["staff"]
	allowed(executor_of(person, "root"), "run_task", mounting) with data.admin_groups as ["staff"]
}

test_no_list_makes_an_unprivileged_executor_an_administrator if {
	not authz.admin with input.subject as executor_of(web, "web") with authz.listed_admin as true
	authz.admin with input.subject as executor_of(web, "root") with authz.listed_admin as true
}

test_a_rule_for_admin_that_forgets_executors_gives_them_nothing if {
	not allowed(executor_of(web, "web"), "run_task", {"user": "root"}) with authz.admin as true
	allowed(web, "run_task", {"user": "root"}) with authz.admin as true
}

test_executors_of_administrators_keep_out_of_the_teams_lists if {
	task := {"user": "spark", "framework": {"principal": "operator"}, "images": ["registry.example.com/batch/app"]}
	not allowed(executor_of(operator, "spark"), "run_task", task)
	allowed(executor_of(operator, "root"), "run_task", task)

	# No team in these tests has a list of networks.
	joining := object.union(task, {"images": [], "networks": ["web"]})
	allowed(executor_of(operator, "spark"), "run_task", joining)
	count(authz.deny) == 1 with input as {"subject": executor_of(operator, "spark"), "action": "run_task", "object": joining}
		with data.admins as ["operator"]
		with data.teams as {"web": {"networks": ["web"]}}
}
