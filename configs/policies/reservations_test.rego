package mezzo.shipped_test

import data.mezzo.authz

test_teams_use_the_persistent_volumes_of_their_roles if {
	task := {"user": "web", "framework": {"principal": "web"}}
	allowed(web, "run_task", object.union(task, {"volume_roles": ["all", "eng/web", "eng/web/shop"]}))
	not allowed(web, "run_task", object.union(task, {"volume_roles": ["eng", "eng/web"]}))
	allowed(operator, "run_task", {"volume_roles": ["eng"]})
	allowed(nobody, "run_task", {"volume_roles": ["eng"]})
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
