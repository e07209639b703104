package mezzo.shipped_test

import data.mezzo.authz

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

test_groups_of_viewers if {
	listed := {"web": {"viewer_groups": ["staff"]}, "db": {"viewer_groups": ["dba"]}}
	authz.allow with input as member("view_framework", {"principal": "web"}) with data.teams as listed with data.admin_groups as []
	authz.allow with input as member("view_task", {"framework": {"principal": "web"}}) with data.teams as listed with data.admin_groups as []
	not authz.allow with input as member("view_task", {"framework": {"principal": "db"}}) with data.teams as listed with data.admin_groups as []
	not authz.allow with input as member("kill_task", {"framework": {"principal": "web"}}) with data.teams as listed with data.admin_groups as []
}
