# The networks that tasks may join.
package mezzo.authz

# If data.json has a list of networks for a team, its tasks may join no others. The network "host" is the agent's own.
deny contains sprintf("the team may not use the network %s, only those that data.json lists for it", [network]) if {
	input.action == "run_task"
	networks := list_of("networks")
	some network in input.object.networks
	not network in networks
}
