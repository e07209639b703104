package mezzo.shipped_test

import data.mezzo.authz

test_teams_use_only_their_networks if {
	limited := {"web": {"users": ["web"], "networks": ["bridge", "dmz"]}}
	refused(["host"], limited) == {concat("", [no_host, `"networks": ["bridge", "dmz", "host"] in data.json`])}
	count(refused(["dmz", "payroll"], limited)) == 1
	count(refused(["dmz", "bridge"], limited)) == 0
	count(refused(["host", "payroll"], teams)) == 0
}

test_a_refusal_has_the_line_for_a_shared_team if {
	shared := {"web": {"id": "X", "users": ["web"], "networks": ["cluster"]}}
	refused(["host"], shared) == {concat("", [no_host, `networks = ["cluster", "host"] in teams.hcl`])}
}

no_host := "the team may not use the network host; name one of its networks in the task, or have an administrator set "

# refused has the reasons why team web may not run a task in some networks.
refused(networks, all) := texts if {
	object := {"user": "web", "framework": {"principal": "web"}, "networks": networks}
	texts := authz.deny with input as {"subject": web, "action": "run_task", "object": object}
		with data.teams as all
}

test_teams_choose_only_their_calico_namespaces if {
	count(refused_labels(["app=shop", "tier=projectcalico.org/namespace=db"], teams)) == 0
	count(refused_labels(["projectcalico.org/namespace=web", "projectcalico.org/namespace=default"], teams)) == 0
	count(refused_labels(["projectcalico.org/namespace=web", "projectcalico.org/namespace=batch"], teams)) == 1
	listed := {"web": {"users": ["web"], "calico_namespaces": ["shop"]}}
	count(refused_labels(["projectcalico.org/namespace=shop"], listed)) == 0
	count(refused_labels(["projectcalico.org/namespace=web"], listed)) == 1
	allowed(operator, "run_task", {"network_labels": ["projectcalico.org/namespace=batch"]})
}

# refused_labels has the reasons why team web may not run a task whose networks have some labels.
refused_labels(labels, all) := texts if {
	object := {"user": "web", "framework": {"principal": "web"}, "network_labels": labels}
	texts := authz.deny with input as {"subject": web, "action": "run_task", "object": object}
		with data.teams as all
}

test_teams_expose_their_ports_to_anybody_by_default if {
	allowed(web, "expose_port", {"framework": {"principal": "web"}, "network_labels": ["mezzo.expose=80/tcp=*"]})
	not allowed(web, "expose_port", {"framework": {"principal": "batch"}, "network_labels": ["mezzo.expose=80/tcp=*"]})
}

test_a_list_limits_whom_a_team_exposes_to if {
	count(refused_exposure("80/tcp=batch, 53/udp=batch", ["batch"])) == 0
	count(refused_exposure("80/tcp=batch,81/tcp=*", ["*"])) == 0
	count(refused_exposure("80/tcp=batch", [])) == 1
	count(refused_exposure("8405/tcp=mezzo-monitoring", [])) == 0
	count(refused_exposure("80/tcp=*", ["batch"])) == 1
	count(refused_exposure("80/tcp=%2A", ["batch"])) == 1
	count(refused_exposure("80/tcp=other=batch", ["batch"])) == 1
	refused_exposure("80/tcp=batch,80/tcp=db", ["batch"]) == {"the team may not expose a port to db; an administrator can add that to the team's expose_to in data.json"}
}

# refused_exposure has the reasons why team web may not expose some ports if it has a list.
refused_exposure(value, listed) := texts if {
	object := {"framework": {"principal": "web"}, "network_labels": [concat("", ["mezzo.expose=", value])]}
	texts := authz.deny with input as {"subject": web, "action": "expose_port", "object": object}
		with data.teams as {"web": {"expose_to": listed}}
}

test_low_ports_are_a_right if {
	count(refused_ports(["80"], {"low_ports": false})) == 1
	count(refused_ports([], {"low_ports": false})) == 0
	count(refused_ports(["80"], {"low_ports": true})) == 0
	count(refused_ports(["80"], {})) == 0
}

# refused_ports has the reasons about ports why team web may not run a task.
refused_ports(ports, team) := {text | some text in texts; contains(text, "low_ports")} if {
	texts := authz.deny with input as {"subject": web, "action": "run_task", "object": {"low_ports": ports}}
		with data.teams as {"web": team}
}
