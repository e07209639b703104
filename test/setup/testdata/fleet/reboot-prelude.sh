# Functions for the tests of `mezzo cluster reboot`.

# With this setting, a machine asks this script for its reboot.
reboot_by_file='reboot_command = ["sh", "-c", "touch /mnt/tmp/reboot-$(hostname)"]'

# write_reboot SETTING writes cluster.hcl, with one more setting for the agents.
write_reboot() { write first; sed -i "/^ *agent {/a $1" cluster.hcl; }

# start_reboot FLAGS runs the command in the background, with its output in the file rebooting.
start_reboot() { admin cluster reboot "${pace[@]}" "$@" >rebooting 2>&1 & rebooter=$!; }

# bring_back N starts a machine that is off.
bring_back() { power_on $1; if (($1 == 1)); then launch $1 init; else launch $1 join; fi; }

# serve_reboots CONDITION reboots the machines that ask for it, and adds them to $rebooted, until the condition holds or the command ends.
serve_reboots() {
	local n
	while kill -0 $rebooter 2>/dev/null && ! eval "$1"; do
		for n in 1 2 3 4 5; do
			if [ -e reboot-m$n ]; then power_off $n; rm reboot-m$n; rebooted+="m$n "; bring_back $n; fi
		done
		sleep 0.2
	done
}

# finish_reboot serves the command until it ends, and returns its status.
finish_reboot() { serve_reboots false; cat rebooting; wait $rebooter; }

# inactive prints the host names of the agents that are out of service.
inactive() {
	curl -fsS -m 20 --location-trusted --cacert ca.pem -u "admin:$(cat admin)" https://10.7.0.1:5050/inactive-agents |
		jq -r '[.[].hostname] | sort | join(" ")'
}
