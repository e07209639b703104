package mezzo.shipped_test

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

test_teams_lose_the_roles_that_are_taken_away if {
	task := {"user": "web", "framework": {"principal": "web"}}
	allowed(web, "run_task", object.union(task, {"role": "eng/web/blue"}))
	not allowed(web, "run_task", object.union(task, {"role": "eng/website"}))
	allowed(executor_of(operator, "spark"), "run_task", {"user": "spark", "role": "batch", "framework": {"principal": "operator"}})
	every action in ["destroy_volume", "resize_volume"] {
		not allowed(web, action, {"name": "disk", "role": "batch", "volume_principal": "web"})
	}
}
