package mezzo.shipped_test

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

test_teams_control_only_their_own_frameworks[action] if {
	some action in ["view_framework", "teardown_framework"]
	allowed(web, action, {"principal": "web"})
	not allowed(web, action, {"principal": "batch"})
	not allowed(web, action, {})
}
