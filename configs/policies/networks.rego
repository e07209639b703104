# The networks that tasks may join.
package mezzo.authz

# If data.json has a list of networks for a team, its tasks may join no others. The network "host" is the agent's own.
deny contains sprintf("the team may not use the network %s; name one of its networks in the task, or have an administrator set %s", [network, line]) if {
	input.action == "run_task"
	networks := list_of("networks")
	some network in input.object.networks
	not network in networks
	line := setting("networks", array.concat(networks, [network]))
}

# A label of a task's network chooses its namespace in Calico, and with that the network policies that apply to it. Other labels are free.
deny contains sprintf("your team may not use the Calico namespace %s; an administrator can list it as one of the team's calico_namespaces in %s", [namespace, team_file]) if {
	input.action == "run_task"
	some label in input.object.network_labels
	startswith(label, "projectcalico.org/namespace=")
	input.subject.authenticated
	not admin
	namespace := trim_prefix(label, "projectcalico.org/namespace=")
	not namespace in calico_namespaces
}

# Tasks without the label are in the namespace "default", so asking for it gains nothing.
calico_namespaces contains "default"

calico_namespaces contains namespace if {
	team := data.teams[input.subject.principal]
	some namespace in object.get(team, "calico_namespaces", [input.subject.principal])
}

# On the network "cluster", a team may open its own ports to others. If it has a list expose_to, it may open them only to those.
allow if {
	input.action == "expose_port"
	input.object.framework.principal == input.subject.principal
}

deny contains sprintf("the team may not expose a port to %s; an administrator can add that to the team's expose_to in %s", [principal, team_file]) if {
	input.action == "expose_port"
	listed := list_of("expose_to")
	not "*" in listed
	some principal in exposed_to
	not principal in listed
	principal != "mezzo-monitoring" # only administrators have that team, and the front door opens its metrics to it
}

# The label's value is like 5432/tcp=billing,53/udp=*.
exposed_to contains trim_space(substring(item, indexof(item, "=") + 1, -1)) if {
	some label in input.object.network_labels
	startswith(label, "mezzo.expose=")
	some item in split(trim_prefix(label, "mezzo.expose="), ",")
}

# Clients trust the ports below 1024. A new team has low_ports = false, and earlier teams have no such key.
deny contains sprintf("the team may not use port %s of a machine; use one from 1024 up, or have an administrator set %s", [port, line]) if {
	input.action == "run_task"
	data.teams[input.subject.principal].low_ports == false
	port := input.object.low_ports[0]
	line := setting("low_ports", true)
}
