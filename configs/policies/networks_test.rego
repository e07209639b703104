package mezzo.shipped_test

import data.mezzo.authz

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
