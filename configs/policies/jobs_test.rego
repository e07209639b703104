package mezzo.shipped_test

import data.mezzo.authz

team_actions := {"view_job", "view_job_endpoints", "run_job", "scale_job", "stop_job", "promote_job", "dispatch_job", "view_secret", "change_secret"}

scheduler_actions := {"view_scheduler", "manage_scheduler"}

shop_job := {"team": "web", "name": "shop"}

test_the_policies_govern_jobs if authz.governs_jobs

test_owners_and_members_manage_their_team_s_jobs if {
	every subject in [person("olga"), person("alice")] {
		granted(subject, team_actions | scheduler_actions, shop_job) == team_actions
		granted(subject, team_actions, {"team": "db", "name": "shop"}) == set()
	}
}

test_viewers_only_see_jobs if {
	granted(person("vera"), team_actions, shop_job) == {"view_job", "view_job_endpoints"}
	granted(person("vera"), team_actions, {"team": "db", "name": "shop"}) == set()
}

test_outsiders_get_nothing_of_jobs if {
	every subject in outsiders {
		granted(subject, {"view_job", "run_job", "view_secret"}, shop_job) == set()
	}
}

test_deployers_deploy_only_their_jobs if {
	deploying := {"view_job", "run_job", "scale_job", "promote_job"}
	every name in ["shop", "blog/db"] {
		granted(person("ci"), team_actions, {"team": "web", "name": name}) == deploying
	}
	every name in ["shop-2", "blog", "payroll"] {
		granted(person("ci"), {"view_job", "run_job"}, {"team": "web", "name": name}) == set()
	}
	granted(in_group("bots"), {"view_job"}, {"team": "web"}) == set()
	granted(in_group("bots"), team_actions, {"team": "web", "name": "payroll"}) == deploying
	granted(in_group("bots"), team_actions, {"team": "db", "name": "shop"}) == set()
}

test_deployers_remove_only_their_previews if {
	preview := {"team": "web", "name": "blog/db", "operation": "purge", "preview_by": "ci"}
	granted(person("ci"), {"stop_job"}, preview) == {"stop_job"}
	every change in [{"preview_by": "alice"}, {"name": "payroll"}, {"team": "db"}, {"operation": "export_volume"}] {
		granted(person("ci"), {"stop_job"}, object.union(preview, change)) == set()
	}
}

test_deployers_set_only_the_secrets_of_their_jobs if {
	secret := {"team": "web", "name": "key", "operation": "deploy"}
	granted(person("ci"), {"change_secret", "view_secret"}, secret) == {"change_secret"}
	granted(person("ci"), {"change_secret"}, object.remove(secret, {"operation"})) == set()
	granted(person("ci"), {"change_secret"}, object.union(secret, {"team": "db"})) == set()
	granted(person("stranger"), {"change_secret"}, secret) == set()
}

test_deployers_read_only_the_output_of_their_versions if {
	labels := {"mezzo.author": "ci", "mezzo.job": "blog/db"}
	sandbox := {"framework": {"principal": "web"}, "labels": labels, "output": "stderr"}
	granted(person("ci"), {"access_sandbox", "view_executor", "attach_container_output"}, sandbox) == {"access_sandbox"}
	granted(person("ci"), {"access_sandbox"}, object.remove(sandbox, {"output"})) == set()
	every change in [{"labels": {"mezzo.author": "alice"}}, {"labels": {"mezzo.job": "payroll"}}, {"framework": {"principal": "db"}}] {
		granted(person("ci"), {"access_sandbox"}, object.union(sandbox, change)) == set()
	}
}

test_the_scheduler_s_own_settings_count if {
	stranger := person("stranger")
	granted(stranger, team_actions, {"team": "old", "membership": "admin"}) == team_actions
	granted(stranger, team_actions, {"team": "old", "membership": "member"}) == team_actions
	granted(stranger, team_actions, {"team": "old", "membership": "balancer"}) == {"view_job_endpoints"}
	granted(stranger, team_actions, {"team": "old", "membership": "monitor"}) == set()
}

test_who_sees_and_manages_the_scheduler if {
	stranger := person("stranger")
	granted(operator, scheduler_actions, {"part": "backup"}) == scheduler_actions
	granted(stranger, scheduler_actions, {"part": "backup", "membership": "admin"}) == scheduler_actions
	granted(stranger, scheduler_actions, {"part": "metrics", "membership": "monitor"}) == {"view_scheduler"}
	granted(stranger, scheduler_actions, {"part": "members", "membership": "monitor"}) == set()
	granted(stranger, scheduler_actions, {"part": "metrics", "membership": "member"}) == set()
	granted(stranger, scheduler_actions, {"part": "metrics", "membership": "member", "team": "old"}) == {"view_scheduler"}
}
