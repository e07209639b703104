//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// Debian maps a machine's own name to 127.0.1.1. The cluster works with such names, also after a reboot.
func TestHostNamesAsAddresses(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), `
		debian() {
			power_on $1
			printf '127.0.0.1 localhost\n127.0.1.1 m%s\n10.7.0.%s m%s\n' $1 $2 $2 >hosts$1
			on $1 mount --bind hosts$1 /etc/hosts
		}
		cat >reach.hcl <<-'END'
		job "reach" {
		  type  = "batch"
		  count = 2
		  task {
		    image   = "box"
		    command = "nslookup -type=a reach.default.mezzo | grep ^Address:.10.64"
		    cpus    = 0.1
		  }
		}
		END
		debian 1 2; debian 2 1
		serve 1 init --address m1
		serve 2 join $(sed -n 's/^  mezzo cluster join //p' out1) --address m2
		for n in 1 2; do on $n sed -i '/^agent {/a images { registry = "/mnt/tmp/shared" }' $dir/agent.hcl; done
		on 1 cat $dir/admin-secret >admin
		on 2 mezzo login m1:5050 $(grep -o -e '--fingerprint.*' out1) --principal admin --secret-file admin

		power_off 1; power_off 2
		debian 1 2; debian 2 1
		serve 1 init --address m1
		serve 2 join --address m2
		on 2 mezzo wait --agents 2 --timeout 1m
		on 2 mezzo job run reach.hcl
		cat log1 log2`,
		`the name m1 doesn't lead .* Using the address 10\.7\.0\.1,`, `Using the address 10\.7\.0\.2, from which`, `reach: run 1 succeeded`)
}

// A client outside reaches the cluster only at a public address, which a router translates. The machines use their private ones.
func TestPublicAddress(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), `
		boot 9
		on 9 ip address flush dev eth0
		ip link set to9 nomaster
		ip address add 198.51.100.1/24 dev to9
		on 9 ip address add 198.51.100.9/24 dev eth0
		on 9 ip route add 203.0.113.0/24 via 198.51.100.1
		echo 1 >/proc/sys/net/ipv4/ip_forward
		nft 'table ip cloud { chain in { type nat hook prerouting priority dstnat; ip daddr 203.0.113.1 dnat to 10.7.0.1; }; }'

		power_on 1; power_on 2
		refused 'pass it as --public-address' on 1 mezzo cluster init --address 10.8.0.1 --dir $dir --foreground
		refused 'without a port' on 1 mezzo cluster init --public-address 203.0.113.1:5050 --dir $dir --foreground
		serve 1 init --address 203.0.113.1
		serve 2 join $(sed -n 's/^  mezzo cluster join //p' out1) --address 203.0.113.2
		on 1 mezzo cluster init --address 203.0.113.1 --dir $dir --foreground
		on 1 cat $dir/admin-secret >admin
		on 9 $(grep '^  mezzo login' out1) --principal admin --secret-file admin
		on 9 mezzo wait --agents 2
		on 9 mezzo run -- 'echo a task'
		printf 'job "once" {\ntype = "batch"\ntask { command = "echo a job" }\n}\n' | on 9 mezzo job run -
		on 9 mezzo logs once

		nft add rule cloud in ip daddr 203.0.113.3 dnat to 10.7.0.3
		power_on 3
		serve 3 join $(on 1 mezzo cluster token --master) --address 10.7.0.3 --public-address 203.0.113.3
		on 1 cat $dir/tls/ca.pem >ca.pem
		on 9 curl -sS -m 30 --cacert ca.pem https://203.0.113.3:5050/health`,
		`^  mezzo login 203\.0\.113\.1:5050 `, `^a task$`, `once: run 1 succeeded`, `a job$`)
}

// Containers can resolve external names, even if the DNS servers are reachable only from the machine's own network.
func TestMachinesDNSServers(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), `
		cluster 1
		# server ADDRESS ANSWER starts a DNS server on the machine, and makes it the machine's only one.
		server() {
			on 1 dnsmasq --conf-file=/dev/null --pid-file --user=root --no-resolv --no-hosts --bind-interfaces --listen-address=$1 \
				--address=/outside.test/$2 --address=/m1.test/127.0.1.1
			echo "nameserver $1" >resolv.conf
		}
		look_up() {
			printf 'job "ask" {\ntype = "batch"\ntask {\nimage = "box"\ncommand = "nslookup -type=a outside.test; nslookup -type=a m1.test"\n}\n}\n' | as admin job run -
			as admin logs ask
			as admin job stop --purge ask
		}
		server 127.0.0.1 192.0.2.1
		look_up
		as admin run --image box --network cluster -- 'nslookup -type=a outside.test | sed "s/^/no job: /"'

		on 1 ip address add 2001:db8::53/64 dev eth0 nodad
		server 2001:db8::53 192.0.2.2
		look_up

		# systemd-resolved lists the servers that it forwards to, but only its own address knows the names of a VPN.
		on 1 sh -c 'mkdir -p /run/systemd/resolve; echo nameserver 10.7.0.253 >/run/systemd/resolve/resolv.conf'
		server 127.0.0.53 192.0.2.3
		look_up`,
		`^(\S+ )?Address: 192\.0\.2\.1$`, `no job: Address: 192\.0\.2\.1$`, `Address: 192\.0\.2\.2$`, `Address: 192\.0\.2\.3$`,
		`Address: 10\.7\.0\.1$`)
}

// VPNs keep their routes in separate routing tables, so init must check those tables for overlaps too.
func TestRangeAvoidsOtherRoutingTables(t *testing.T) {
	t.Parallel()
	lan.RunLocal(t, nil, lan.SetupPrelude+`
		boot 1
		on 1 ip route add 10.70.0.0/24 dev eth0 table 52
		refused 'overlaps.*10.70.0.0/24 .interface eth0' on 1 timeout 100 mezzo cluster init --network-range 10.64.0.0/12 --dir $dir --foreground`)
}
