# Tests for authz.rego. Run them with `mezzo policy test configs/policies`.
package mezzo.authz_test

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

test_teams_register_in_their_own_roles if {
	allowed(web, "register_framework", {"name": "eng/web"})
	allowed(web, "register_framework", {"name": "eng/web/blue"})
	not allowed(web, "register_framework", {"name": "eng/website"})
	not allowed(web, "register_framework", {"name": "eng"})
	not allowed(web, "register_framework", {"name": "*"})
	allowed(web, "register_framework", {})
	denied(web, "register_framework", {"name": "*"}) == {"your team may use only these roles and those below them: eng/web"}
	not allowed({"principal": "stranger", "authenticated": true}, "register_framework", {})
}

test_a_team_keeps_the_roles_below_its_own_that_no_other_team_has[role] if {
	some role in ["eng", "eng/tools", "eng/website", "eng/web/proxy", "eng/web/proxy/blue", "batch", "batch/night"]
	allowed(platform, "register_framework", {"name": role})
	allowed(platform, "run_task", {"user": "platform", "framework": {"principal": "platform"}, "role": role, "volume_roles": [role]})
}

test_the_longest_role_decides_who_owns_a_role[role] if {
	some role in ["eng/web", "eng/web/blue"]
	allowed(web, "register_framework", {"name": role})
	allowed(operator, "register_framework", {"name": role})
	denied(platform, "register_framework", {"name": role}) == {"the role belongs to another team; to share it, an administrator can list it for both teams in data.json"}
	task := {"user": "platform", "framework": {"principal": "platform"}}
	not allowed(platform, "run_task", object.union(task, {"role": role}))
	not allowed(platform, "run_task", object.union(task, {"role": "eng/web/proxy", "volume_roles": [role]}))
	not allowed(platform, "reserve_resources", {"role": role, "parent_role": "*", "principal": "platform"})
	not allowed(platform, "create_volume", {"role": role})
	not allowed(platform, "destroy_mount_disk", {"role": role})
	not allowed(web, "register_framework", {"name": "eng/web/proxy"})
}

test_teams_control_only_their_own_tasks[action] if {
	some action in ["run_task", "kill_task", "view_task", "view_executor", "access_sandbox"]
	allowed(web, action, {"user": "web", "framework": {"principal": "web"}})
	not allowed(web, action, {"framework": {"principal": "batch"}})
	not allowed(web, action, {"framework": {}})
	not allowed(web, action, {})
}

test_teams_use_only_their_networks if {
	limited := {"web": {"users": ["web"], "networks": ["bridge", "dmz"]}}
	refused(["host"], limited) == {"the team may not use the network host, only those that data.json lists for it"}
	count(refused(["dmz", "payroll"], limited)) == 1
	count(refused(["dmz", "bridge"], limited)) == 0
	count(refused(["host", "payroll"], teams)) == 0
}

# refused has the reasons why team web may not run a task in some networks.
refused(networks, all) := texts if {
	object := {"user": "web", "framework": {"principal": "web"}, "networks": networks}
	texts := authz.deny with input as {"subject": web, "action": "run_task", "object": object}
		with data.teams as all
}

test_teams_control_only_their_own_frameworks[action] if {
	some action in ["view_framework", "teardown_framework"]
	allowed(web, action, {"principal": "web"})
	not allowed(web, action, {"principal": "batch"})
	not allowed(web, action, {})
}

test_everybody_sees_roles_and_settings if {
	allowed(web, "view_role", {"name": "eng/batch"})
	allowed(web, "get_quota", {"name": "eng/batch"})
	allowed(web, "view_flags", {})
	not allowed(web, "update_quota_with_config", {"name": "eng/web"})
}

test_only_administrators_change_quotas_and_weights if {
	every action in ["update_quota", "update_quota_with_config", "update_weight"] {
		allowed(operator, action, {"name": "eng/web"})
		not allowed(web, action, {"name": "eng/web/ci"})
	}
}

test_endpoints_are_read_only if {
	allowed(web, "get_endpoint_with_path", {"path": "/metrics/snapshot", "method": "GET"})
	allowed(web, "get_endpoint_with_path", {"path": "/metrics/snapshot", "method": "HEAD"})
	not allowed(web, "get_endpoint_with_path", {"path": "/plugins/reload", "method": "POST"})
	not allowed(web, "get_endpoint_with_path", {"path": "/plugins/reload"})
}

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

test_teams_mount_their_own_volumes if {
	task := {"user": "web", "framework": {"principal": "web"}}
	allowed(web, "run_task", object.union(task, {"volumes": ["nfs/web-logs", "nfs/web-data"]}))
	not allowed(web, "run_task", object.union(task, {"volumes": ["nfs/web-logs", "nfs/payroll"]}))
	not allowed(web, "run_task", object.union(task, {"volumes": ["nfs/web-logs"], "volume_options": ["remote=payroll:"]}))
	allowed(operator, "run_task", {"volumes": ["nfs/payroll"], "volume_options": ["remote=payroll:"]})
	allowed(nobody, "run_task", {"volumes": ["nfs/payroll"]})
}

test_teams_use_the_persistent_volumes_of_their_roles if {
	task := {"user": "web", "framework": {"principal": "web"}}
	allowed(web, "run_task", object.union(task, {"volume_roles": ["all", "eng/web", "eng/web/shop"]}))
	not allowed(web, "run_task", object.union(task, {"volume_roles": ["eng", "eng/web"]}))
	allowed(operator, "run_task", {"volume_roles": ["eng"]})
	allowed(nobody, "run_task", {"volume_roles": ["eng"]})
}

test_teams_pass_only_listed_options if {
	task := {"user": "web", "framework": {"principal": "web"}, "volumes": ["nfs/web-logs"]}
	allowed(web, "run_task", object.union(task, {"volume_options": ["node_stage_secrets=password"]}))
	not allowed(web, "run_task", object.union(task, {"volume_options": ["node_stage_secrets=password", "node_stage_secrets=remote"]}))
}

test_teams_choose_the_size_of_local_volumes if {
	task := {"user": "web", "framework": {"principal": "web"}, "volumes": ["local/web-db"], "volume_options": ["size=2GB"]}
	allowed(web, "run_task", task)
	not allowed(web, "run_task", object.union(task, {"volume_options": ["size=2GB", "device=/dev/sda"]}))
	not allowed(web, "run_task", object.union(task, {"volumes": ["local/web-db", "nfs/web-logs"]}))
}

test_teams_manage_their_own_local_volumes if {
	shop := {"principal": "web-shop", "authenticated": true, "claims": {}}
	every action in ["view_local_volume", "grow_local_volume", "delete_local_volume"] {
		allowed(web, action, {"name": "local/web-db"})
		allowed(web, action, {"name": "nfs/web-shop-public-logo"})
		allowed(shop, action, {"name": "local/web-shop-db"})
		allowed(operator, action, {"name": "local/web-db"})
		not allowed(web, action, {"name": "local/web-shop-db"})
		not allowed(shop, action, {"name": "nfs/web-shop-public-logo"})
		not allowed(web, action, {"name": "local/batch-db"})
		not allowed(platform, action, {"name": "local/web-db"})
	}
}

test_teams_keep_their_local_volumes_apart if {
	web_task := {"user": "web", "framework": {"principal": "web"}}
	allowed(web, "run_task", object.union(web_task, {"volumes": ["local/web-data"]}))
	not allowed(web, "run_task", object.union(web_task, {"volumes": ["local/batch-data"]}))
	not allowed(web, "run_task", object.union(web_task, {"volumes": ["local/data"]}))
}

test_the_longest_prefix_decides_who_owns_a_volume if {
	web_task := {"user": "web", "framework": {"principal": "web"}}
	not allowed(web, "run_task", object.union(web_task, {"volumes": ["local/web-data", "local/web-shop-orders"]}))
	not allowed(web, "run_task", object.union(web_task, {"volumes": ["nfs/web-shop-orders"]}))
	allowed(web, "run_task", object.union(web_task, {"volumes": ["local/web-shopping", "nfs/web-shop-public-logos"]}))
	shop := {"principal": "web-shop", "authenticated": true}
	allowed(shop, "run_task", {"user": "shop", "framework": {"principal": "web-shop"}, "volumes": ["local/web-shop-orders"]})
}

test_teams_mount_only_their_own_host_paths if {
	task := {"user": "web", "framework": {"principal": "web"}}
	allowed(web, "run_task", object.union(task, {"host_paths": ["/srv/web", "/srv/web/data"]}))
	not allowed(web, "run_task", object.union(task, {"host_paths": ["/srv/web", "/srv"]}))
	not allowed(web, "run_task", object.union(task, {"host_paths": ["/srv/website"]}))
	allowed(operator, "run_task", object.union(task, {"host_paths": ["/"]}))
	allowed(nobody, "run_task", {"host_paths": ["/"]})
}

test_only_administrators_run_privileged_containers if {
	task := {"user": "web", "framework": {"principal": "web"}}
	not allowed(web, "run_task", object.union(task, {"privileges": ["privileged"]}))
	not allowed(web, "run_task", object.union(task, {"privileges": ["agent_pid"]}))
	allowed(operator, "run_task", object.union(task, {"privileges": ["privileged", "agent_ipc"]}))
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

test_teams_use_only_their_images if {
	batch := {"principal": "batch", "authenticated": true}
	every image in ["debian:stable", "registry.example.com/batch/job:7"] {
		count(images_denied(batch, [image])) == 0
	}
	every image in ["debian", "debian:stable2", "registry.example.com/web/app", "evil/registry.example.com/batch/job"] {
		count(images_denied(batch, ["debian:stable", image])) == 1
	}
	count(images_denied(web, ["anything"])) == 0
}

images_denied(subject, images) := {text |
	some text in denied(subject, "run_task", {"user": "web", "images": images})
	contains(text, "image")
}

test_teams_reserve_for_their_own_roles if {
	allowed(web, "reserve_resources", {"name": "cpus", "role": "eng/web/db", "parent_role": "*", "principal": "web"})
	not allowed(web, "reserve_resources", {"name": "cpus", "role": "eng", "parent_role": "*", "principal": "web"})
	allowed(web, "unreserve_resources", {"name": "cpus", "role": "eng/web", "principal": "web"})
	not allowed(web, "unreserve_resources", {"name": "cpus", "role": "eng/web", "principal": "batch"})
}

test_teams_refine_only_the_reservations_of_their_own_roles if {
	allowed(web, "reserve_resources", {"role": "eng/web/db", "parent_role": "eng/web"})
	not allowed(web, "reserve_resources", {"role": "eng/web", "parent_role": "eng"})
	not allowed(web, "reserve_resources", {"role": "eng/web"})
	allowed(platform, "reserve_resources", {"role": "eng/web/proxy", "parent_role": "eng"})
	not allowed(platform, "reserve_resources", {"role": "eng/web/proxy", "parent_role": "eng/web"})
	allowed(operator, "reserve_resources", {"role": "eng/web", "parent_role": "eng"})
}

test_teams_have_their_own_volumes if {
	allowed(web, "create_volume", {"name": "disk", "role": "eng/web", "volume_principal": "web"})
	not allowed(web, "create_volume", {"name": "disk", "role": "eng", "volume_principal": "web"})
	not allowed(web, "create_mount_disk", {"name": "disk", "role": "*"})
	allowed(web, "destroy_volume", {"name": "disk", "role": "eng/web", "volume_principal": "web"})
	not allowed(web, "resize_volume", {"name": "disk", "role": "eng/web", "volume_principal": "batch"})
}

test_teams_lose_the_roles_that_are_taken_away if {
	task := {"user": "web", "framework": {"principal": "web"}}
	allowed(web, "run_task", object.union(task, {"role": "eng/web/blue"}))
	not allowed(web, "run_task", object.union(task, {"role": "eng/website"}))
	allowed(executor_of(operator, "spark"), "run_task", {"user": "spark", "role": "batch", "framework": {"principal": "operator"}})
	every action in ["destroy_volume", "resize_volume"] {
		not allowed(web, action, {"name": "disk", "role": "batch", "volume_principal": "web"})
	}
}

test_teams_leave_unreserved_disks_alone if {
	every action in ["create_mount_disk", "create_block_disk", "destroy_mount_disk", "destroy_block_disk"] {
		allowed(web, action, {"name": "disk", "role": "eng/web"})
		not authz.allow with input as {"subject": web, "action": action, "object": {"name": "disk", "role": "*"}}
			with data.teams as {"web": {"roles": ["*"]}}
	}
}

test_only_some_teams_may_shrink_volumes if {
	research := {"principal": "research", "authenticated": true}
	volume := {"name": "disk", "role": "research", "volume_principal": "research"}
	allowed(research, "resize_volume", object.union(volume, {"resize": "grow"}))
	not allowed(research, "resize_volume", object.union(volume, {"resize": "shrink"}))
	allowed(operator, "resize_volume", object.union(volume, {"resize": "shrink"}))
	allowed(web, "resize_volume", {"name": "disk", "role": "eng/web", "volume_principal": "web", "resize": "shrink"})
}

test_only_some_teams_may_reserve if {
	batch := {"principal": "batch", "authenticated": true}
	not allowed(batch, "reserve_resources", {"name": "cpus", "role": "batch", "parent_role": "*", "principal": "batch"})
	some text in denied(batch, "reserve_resources", {"name": "cpus", "role": "batch", "parent_role": "*", "principal": "batch"})
	contains(text, "\"reserve\": true")
	allowed(operator, "reserve_resources", {"name": "cpus", "role": "eng", "principal": "operator"})
}

member(action, object) := {"subject": {"principal": "person", "groups": ["staff"], "authenticated": true}, "action": action, "object": object}

test_groups_of_administrators if {
	request := member("run_task", {"user": "root"})
	authz.allow with input as request with data.admin_groups as ["staff"]
	count(authz.deny) == 0 with input as request with data.admin_groups as ["staff"]
	not authz.allow with input as request with data.admin_groups as ["sre"]
}

test_groups_of_viewers if {
	listed := {"web": {"viewer_groups": ["staff"]}, "db": {"viewer_groups": ["dba"]}}
	authz.allow with input as member("view_framework", {"principal": "web"}) with data.teams as listed
	authz.allow with input as member("view_task", {"framework": {"principal": "web"}}) with data.teams as listed
	not authz.allow with input as member("view_task", {"framework": {"principal": "db"}}) with data.teams as listed
	not authz.allow with input as member("kill_task", {"framework": {"principal": "web"}}) with data.teams as listed
}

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

# This covers any rule for listed_admin that you add.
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
