package mezzo.shipped_test

import data.mezzo.authz

ways_in := {"launch_nested_container_session", "attach_container_input", "attach_container_output", "access_sandbox"}

# labeled_task stands for both a container and its executor.
labeled_task(user, labels) := {
	"framework": {"principal": "web"}, "owner": "web", "user": user,
	"labels": labels, "executor": {"labels": labels},
}

test_only_its_person_and_owners_enter_a_personal_task if {
	task := labeled_task("nobody", {"mezzo.person": "alice"})
	every subject in array.concat(owners_of_web, [person("alice"), person("web"), person("operator")]) {
		granted(subject, ways_in, task) == ways_in
	}
	every subject in array.concat(viewers_of_web, [in_group("shop"), in_group("alice"), person("bob")]) {
		granted(subject, ways_in, task) == set()
	}
	granted(in_group("shop"), {"view_task"}, task) == {"view_task"}
	granted(in_group("shop"), ways_in, labeled_task("nobody", {"mezzo.owner": "alice"})) == ways_in
}

test_the_label_gives_a_former_member_nothing if {
	granted(person("bob"), ways_in, labeled_task("nobody", {"mezzo.person": "bob"})) == set()
}

test_personal_users_cover_earlier_tasks if {
	teams := {"web": {"personal_users": true, "owners": ["olga"], "members": ["alice", "bob"], "users": ["alice", "bob", "nobody"]}}
	every action in ways_in {
		kept_out := {[name, user] |
			some name in ["alice", "bob", "olga"]
			some user in ["alice", "nobody"]
			request := {"subject": person(name), "action": action, "object": labeled_task(user, {})}
			count(authz.deny) > 0 with input as request with data.teams as teams
		}
		kept_out == {["bob", "alice"]}
	}
}

test_the_scheduler_learns_that_personal_tasks_are_protected if {
	every name in ["alice", "operator"] {
		request := {"subject": person(name), "action": "run_job", "object": {"operation": "probe_personal"}}
		"these policies protect personal tasks" in authz.deny with input as request
	}
}
