# Sets up one machine with room for 1,000 tasks, and a team that runs batch jobs on it.
cluster 1 --resources 'cpus:100;mem:65536;disk:100000'
teams shop
member=(--cacert ca.pem --user "shop-dev:$(cat shop-dev)")

# poll URL SUCCEEDED FAILED CURL_FLAGS... reads a job's status every 50 ms, until one of the two jq conditions holds.
# One curl and one jq do all of that, since new ones would take CPU time from what is measured.
poll() {
	jq -n "first((inputs | if $3 then error(tojson) else select($2) end), error(\"no answer from $1\"))" \
		< <(curl -fs --fail-early --no-buffer --rate 20/s --write-out '\n' "${@:4}" "$1#[1-99999]")
}

# mezzo_batch NAME COUNT [IMAGE] submits a job of tasks that run true, and waits until all have succeeded.
mezzo_batch() {
	local task='"args": ["/bin/true"]'
	[ $# = 2 ] || task='"args": ["/bin/busybox", "true"], "image": "'$3'"'
	curl -sS --fail-with-body "${member[@]}" https://10.7.0.1:5055/v1/jobs --json @- <<-END
	{"jobs": [{"name": "$1", "type": "batch", "count": $2, "task": {$task, "cpus": 0.1, "mem": 32}}]}
	END
	poll "https://10.7.0.1:5055/v1/jobs/$1?brief" ".runs[-1].succeeded == $2" .last_failure "${member[@]}"
}

# settle SECONDS waits until the agent has disconnected its containers, which it does after it has reported their end, and then some more.
settle() {
	local record containers=disk1/machine/agent/plugins/isolator-cluster/containers
	[ -d $containers ]
	for record in "$containers"/*/*/record.json; do
		while [ -e "$record" ]; do sleep 0.02; done
	done
	sleep "$1"
}
