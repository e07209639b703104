//go:build linux

package network

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// networkTraces defines traces, a command that prints everything that the "cluster" network has set up on a machine.
const networkTraces = `
traces='ip -o link | grep -o " mz[^:@]*"; ip route | grep "proto 77"; nft list tables | grep mezzo; pgrep -l -r R,S,D ^wireguard
	ip route show table local | grep 169.254; grep -v 0 /proc/sys/net/ipv4/conf/*/forwarding; true'
`

// In the built-in cluster, a job with an image is on the "cluster" network by default. The network's address range avoids
// the machine's routes. The network survives a SIGKILL of `mezzo local`, and Ctrl-C removes it completely.
func TestBuiltInClusterHasTheNetwork(t *testing.T) {
	t.Parallel()
	lan.RunLocal(t, nil, networkTraces+`
		ip route add 10.64.7.0/24 dev lo
		start mezzo local
		job() { printf 'job "%s" {\n type = "%s"\n task {\n %s\n command = "%s"\n }\n}\n' "${@:1:4}" | mezzo job run "${@:5}" -; }
		job image service 'image = "127.0.0.1:1/box"' true --detach
		mezzo job history image -o json | jq -r '"default: \([.. | .networks? | values][0])"'
		mezzo job stop --purge image
		job hello service 'networks = ["cluster"]' 'exec busybox nc -ll -p 8080 -e /bin/echo hello from a job'
		job client batch 'networks = ["cluster"]' 'hostname -i; busybox nc hello 8080'
		mezzo logs client
		kill -KILL $pid
		await_end '^mezzo(d|-jobs)$'
		start mezzo local
		if grep 'leaving out' log; then false; fi
		job again batch 'networks = ["cluster"]' 'busybox nc hello 8080'
		mezzo status
		echo "running: $(sh -c "$traces" | xargs)"
		stop
		echo "stopped: $(sh -c "$traces" | xargs)."`,
		`^default: \["cluster"\]$`, `^10\.48\.\d+\.\d+$`, `^hello from a job$`, `^running: mzc.*10\.48\.0\.0/12.*table`, `^stopped: \.$`)
}

// `mezzo cluster init` chooses a free address range, and rejects a bad one. Masters that join later use the same range.
// A machine without WireGuard or root access can still join the cluster.
func TestMachinesGetTheNetwork(t *testing.T) {
	lan.RunMachines(t, t.TempDir(), networkTraces+`
		for n in 1 2 3 4; do power_on $n; done
		try() { on $1 timeout 100 mezzo cluster "${@:2}" --dir $dir --foreground; }
		on 1 ip route add 10.64.7.0/24 via 10.7.0.254
		refused 'overlaps.*route to 10.64.7.0/24' try 1 init --network-range 10.64.0.0/16
		refused 'overlaps.*route to 10.7.0' try 1 init --network-range 10.0.0.0/12
		refused 'did you mean 10.1.0.0/16' try 1 init --network-range 10.1.2.3/16
		on 1 test ! -e $dir
		serve 1 init
		refused 'another --network-range' try 1 init --network-range 10.1.0.0/16
		on 1 cat $dir/tls/ca.pem >ca.pem; on 1 cat $dir/admin-secret >admin
		token=$(as admin cluster token)

		serve 2 join $(as admin cluster token --master)
		{ on 2 mezzo config show $dir/master.hcl; on 2 mezzo config show $dir/agent.hcl; } | grep -w -e range -e endpoint

		echo one machine lacks WireGuard, and another root
		[ ! -d /sys/module/wireguard ] && for program in /usr/bin/wireguard{,-go}; do [ ! -e $program ] || on 3 mount --bind /dev/null $program; done
		serve 3 join $token
		on 4 install -d -o nobody /var/lib/mine
		on 4 setpriv --reuid nobody --regid nogroup --clear-groups mezzo cluster join $token --dir /var/lib/mine --foreground >out4 2>log4 &
		eventually 'grep joined out4'
		grep "can't have the network" log4
		echo "agents on the network: $(as admin agents -o json | grep -c mezzo.network.cluster)"
		if [ ! -d /sys/module/wireguard ]; then
			grep 'install the package wireguard-go' log3
			on 3 mezzo doctor $dir/agent.hcl | grep -A1 '^warning *network' | grep 'install wireguard-go'
			eventually 'as admin status | grep "on m3: .*wireguard-go"'
			for program in /usr/bin/wireguard{,-go}; do [ ! -e $program ] || on 3 umount $program; done
		fi
		eventually 'on 3 ip link | grep mzw && as admin status'
		on 3 mezzo doctor $dir/agent.hcl | grep " network " | tee /dev/stderr | grep -q ^ok

		as admin run --network cluster --constraint hostname=m3 -- hostname -i
		echo "member: $(on 3 sh -c "$traces" | xargs)"
		on 3 mezzo cluster leave --dir $dir --yes
		eventually 'lacks . on 3 sh -c "$traces"'
		on 4 mezzo cluster leave --dir /var/lib/mine --yes

		echo a cluster without the network
		reset 2 1
		serve 1 init --network-range none
		serve 2 join $(on 1 mezzo cluster token --master)
		for daemon in master agent; do on 2 mezzo config show $dir/$daemon.hcl; done >shown
		if grep '"cluster"' shown; then false; fi`,
		`range += "10\.48\.0\.0/12"`, `endpoint += "10\.7\.0\.2:5054"`, `containers need root`, `^agents on the network: 3$`,
		`^10\.48\.\d+\.\d+$`, `^member: .*mzw.*table`)
}

// `mezzo status` names each problem with the network, and stops reporting the problem once it's fixed.
func TestStatusExplainsTheNetwork(t *testing.T) {
	lan.RunMachines(t, t.TempDir(), `
		# says PATTERN waits for a line of status.
		says() { eventually "as admin status | grep -E '$1'"; cat attempt; }
		sleeper() {
			as $1-dev job run "${@:3}" - <<-END
			job "on-$2" {
			  constraint "hostname" { is = "$2" }
			  task {
			    image   = "box"
			    command = "exec busybox sleep 1000"
			    cpus    = 0.1
			  }
			}
			END
		}
		cluster 2 --network-range 10.200.0.0/24
		teams red green blue
		as admin status >/dev/null

		echo a machine joins behind a firewall, and with a smaller MTU
		power_on 3
		on 3 ip link set eth0 mtu 1400
		on 3 nft 'add table inet site; add chain inet site input { type filter hook input priority 0; }; add rule inet site input udp dport 5054 drop'
		serve 3 join $(as admin cluster token)
		on 3 sed -i '/^agent {/a images { registry = "/mnt/tmp/shared" }' $dir/agent.hcl
		restart agent 3
		says 'Problem.*no WireGuard handshake with m3 .*allow UDP port 5054'
		says 'Warning.*on m3: .*MTU of 13'
		on 3 nft delete table inet site

		echo a route overlaps the range, and another firewall drops what is forwarded
		on 2 ip route add 10.200.0.128/25 via 10.7.0.254
		on 1 nft 'add table inet site; add chain inet site forward { type filter hook forward priority 0; policy drop; }'
		says 'Problem.*on m2: .*overlaps .*10.200.0.128/25'
		refused 'error +network .*overlaps .*10.200.0.128/25' on 2 mezzo doctor $dir/agent.hcl
		says 'on m1: .*site'
		on 2 ip route del 10.200.0.128/25
		on 1 nft delete table inet site
		eventually 'as admin status'

		echo the range has four blocks
		sleeper red m1; sleeper red m3; sleeper green m3 # the team default has had one since init tried a container
		sleeper blue m2 --detach
		says 'Problem.*on m2: the range 10.200.0.0/24 is used up'
		eventually 'as blue-dev job status on-m2 | grep "used up"'

		echo a dead machine keeps its blocks until it is gone
		power_off 3
		says 'Problem.*on m3: the agent is (disconnected|unreachable)'
		says 'Problem.*used up.*gone'
		as admin cluster leave m3 --yes
		eventually 'as blue-dev job restart on-m2' # the blocks are freed a moment after the machine has left
		as blue-dev exec on-m2 -- busybox hostname -i
		says 'Problem.*services are down: on-m3 of team green .*on-m3 of team red' # they can run only there
		as red-dev job stop on-m3; as green-dev job stop on-m3
		eventually 'as admin status'
		power_on 3 # so that its agent removes its cgroups, which all machines here share`,
		`^10\.200\.0\.\d+$`)
}
