package mezzo.shipped_test

import data.mezzo.authz

staffed := {
	"web": {
		"owners": ["olga", "group:leads"], "members": ["alice", "group:shop"], "viewers": ["vera", "group:support"], "viewer_groups": ["audit"],
		"deployers": {"ci": ["shop", "blog/*"], "group:bots": ["*"]}, "balancers": ["proxy"],
		"users": ["nobody", "root"], "volumes": ["local/web-"],
	},
	"web-shop": {"volumes": ["local/web-shop-"]},
	"db": {"members": ["bob"], "users": ["db"], "user_namespaces": false},
}

person(name) := {"principal": name, "authenticated": true}

in_group(name) := {"principal": "somebody", "groups": [name], "authenticated": true}

owners_of_web := [person("olga"), in_group("leads")]

members_of_web := [person("alice"), in_group("shop")]

viewers_of_web := [person("vera"), in_group("support"), in_group("audit")]

# A principal that is named like a group isn't in it, and the other way around.
outsiders := [person("bob"), person("proxy"), person("group:shop"), person("group:bots"), in_group("alice"), in_group("ci")]

# granted returns those of some actions that a subject may do with an object, among the teams above.
granted(subject, actions, object) := {action |
	some action in actions
	request := {"subject": subject, "action": action, "object": object}
	[authz.allow, authz.deny] == [true, set()] with input as request with data.teams as staffed with data.admins as ["operator"]
		with data.admin_groups as []
}

test_a_team_s_people_see_its_tasks_and_logs if {
	reads := {"view_framework", "view_task", "view_executor", "access_sandbox"}
	of_web := {"principal": "web", "framework": {"principal": "web"}}
	every subject in array.concat(owners_of_web, array.concat(members_of_web, viewers_of_web)) {
		granted(subject, {"view_task"}, of_web) == {"view_task"}
	}
	every subject in outsiders {
		granted(subject, {"view_task"}, of_web) == set()
	}
	granted(person("vera"), reads, of_web) == reads
	granted(person("bob"), reads, of_web) == set()
	granted(person("ci"), reads, of_web) == set()
}

test_people_run_no_tasks_of_their_own if {
	every subject in array.concat(owners_of_web, members_of_web) {
		granted(subject, {"run_task", "register_framework"}, {"name": "web", "user": "nobody", "framework": {"principal": "web"}}) == set()
	}
}
