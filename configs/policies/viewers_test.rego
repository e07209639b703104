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

with_members := {"web": {"members": ["alice", "group:shop"], "balancers": ["proxy"]}, "db": {"members": ["bob"]}}

may(subject, action, team) if {
	object := {"principal": team, "owner": team, "user": "nobody", "framework": {"principal": team}}
	authz.allow with input as {"subject": subject, "action": action, "object": object}
		with data.teams as with_members
		with data.admins as []
		with data.admin_groups as []
}

test_members_see_only_their_teams if {
	every subject in [{"principal": "alice", "authenticated": true}, {"principal": "carol", "groups": ["shop"], "authenticated": true}] {
		every action in ["view_framework", "view_task", "view_executor", "access_sandbox"] {
			may(subject, action, "web")
			not may(subject, action, "db")
		}
		every action in ["kill_task", "teardown_framework", "run_task", "launch_nested_container_session"] {
			not may(subject, action, "web")
		}
	}
}

test_others_are_no_members if {
	not may({"principal": "proxy", "authenticated": true}, "view_task", "web")
	not may({"principal": "group:shop", "authenticated": true}, "view_task", "web")
	not may({"principal": "shop", "groups": ["alice"], "authenticated": true}, "view_task", "web")
}
