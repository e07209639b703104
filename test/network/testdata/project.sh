# Measures TCP between the services of a Compose project, on two clusters in turns. Machines 1 and 2 have today's programs, and
# machines 3 and 4 have those in the folder $release. The variable rounds is the number of turns.

# pair N sets up a cluster of the machines N and N+1, and runs the project there.
pair() {
	local n
	serve $1 init >/dev/null
	serve $(($1 + 1)) join $(sed -n 's/^  mezzo cluster join //p' out$1) >/dev/null
	for n in $1 $(($1 + 1)); do on $n sed -i '/^agent {/a images { registry = "/mnt/tmp/shared" }' $dir/agent.hcl; done
	restart agent $1 $(($1 + 1))
	on $1 mezzo wait --agents 2 --timeout 2m >/dev/null
	cat >compose.yaml <<-END
		name: shop
		x-box: &box {image: box, mem_limit: 32m, command: [busybox, sleep, "3600"]}
		services:
		  app: {<<: *box, networks: [front, back], deploy: {placement: {constraints: [node.hostname == m$1]}}}
		  near: {<<: *box, networks: [back], deploy: {placement: {constraints: [node.hostname == m$1]}}}
		  far: {<<: *box, networks: [back], deploy: {placement: {constraints: [node.hostname == m$(($1 + 1))]}}}
		networks: {front: {}, back: {internal: true}}
	END
	on $1 mezzo job run compose.yaml >&2
	locate $1 app $1
	locate $1 near $1
	locate $1 far $(($1 + 1))
}

# locate N SERVICE MACHINE finds the address and the network namespace of a service of cluster N, and starts a server there.
declare -A address namespace
locate() {
	local name
	eventually "on $1 mezzo exec shop/$2 -- busybox hostname -i"
	address[$1$2]=$(tail -1 attempt)
	for name in $(on $3 ls /run/netns); do
		if on $3 ip -n $name address | grep -q " ${address[$1$2]}/"; then namespace[$1$2]=/run/netns/$name; fi
	done
	on $3 nsenter --net=${namespace[$1$2]} iperf3 --server --daemon
}

# rate N SERVICE prints the bits per second from app to a service of cluster N.
rate() {
	on $1 nsenter --net=${namespace[${1}app]} iperf3 --client ${address[$1$2]} --time 1 --json | jq -e .end.sum_received.bits_per_second
}

for n in 1 2 3 4; do power_on $n; done
for n in 3 4; do on $n mount --bind "$release" /mnt/bin; done
pair 3
pair 1
on 1 nft list ruleset | tr -d '\n\t' | grep -qE 'set internal \{[^}]*elements' # or else the networks aren't enforced
for server in near far; do
	eventually "rate 1 $server && rate 3 $server"
	for round in $(seq $rounds); do
		if ((round % 2)); then
			today=$(rate 1 $server) before=$(rate 3 $server)
		else
			before=$(rate 3 $server) today=$(rate 1 $server)
		fi
		echo "$server $today $before"
	done
done
