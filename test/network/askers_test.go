//go:build linux

package network

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// On the network "same", both machines give their first container the same address, so the name of a job on the other
// machine doesn't resolve. The network "routed" has a different subnet on each machine, so names work across machines.
func TestNamesOnBridges(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), `
		cluster 2
		for n in 1 2; do
			mkdir -m 755 net$n
			network() { echo '{"cniVersion": "1.0.0", "name": "'$1'", "type": "bridge", "bridge": "'$1'0", "isGateway": true, "ipam":
				{"type": "host-local", "subnet": "'$2'", "routes": [{"dst": "0.0.0.0/0"}]}}' >net$n/$1.conf; }
			network same 10.44.0.0/16
			network routed 10.45.$n.0/24
			printf 'plugin "isolator" "cni" {\n config { config_dir = "/mnt/tmp/net%s" }\n}\n' $n | on $n tee -a $dir/agent.hcl >/dev/null
			on $n mezzo plugin lock $dir/agent.hcl
			on $n ip route add 10.45.$((3 - n)).0/24 via 10.7.0.$((3 - n))
		done
		restart agent 1 2`+lan.AskingPrelude+`
		allow shop same routed
		same='networks = ["same"]' routed='networks = ["routed"]'
		{ site a 1 "$same"; site b 2 "$same"; site c 1 "$routed"; site d 2 "$routed"; } | as shop-dev job run -
		site shop/near 1 "$same" | as shop-dev job run -
		echo "far: $(get a b)"
		echo "near: $(get a near.shop)"
		echo "app: $(get a near-shop.marathon.mesos)"
		echo "routed: $(get c d)"`,
		`^far: wget: bad address`, `^near: shop/near$`, `^app: shop/near$`, `^routed: d$`)
}

// Jobs with an image reach each other by name and port, with or without a port block. This works even while their usual
// DNS server or the scheduler doesn't respond.
func TestNamesOnTheClusterNetwork(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), `
		cluster 2`+lan.AskingPrelude+`
		box='image = "box"'
		servers='file "/servers" {
			template  = true
			on_change = "none"
			content   = "%%{ for e in endpoints(\"shop/db\") }server $${e.address}:$${e.port}%%{ endfor }"
		}'
		{ site shop/web 1 "$box"$'\n'"$servers"; site shop/db 2 "$box"$'\n port "http" { to = 8080 }'; site db 2 "$box"; } >jobs.hcl
		as shop-dev job plan jobs.hcl
		as shop-dev job run jobs.hcl
		allow shop host
		site script 1 $'networks = ["host"]\n env = { DB = "db:8080" }' | as shop-dev job plan -
		echo "group: $(get shop/web db)"
		echo "full: $(get shop/web db.shop.mezzo)"
		eventually "as shop-dev exec shop/web -- busybox cat /servers | grep 'server 10\.64\..*:8080'"

		ip address del 10.7.0.253/24 dev lan
		echo "silent: $(as shop-dev exec shop/web -- busybox timeout 3 busybox wget -qO- http://db.shop:8080/)"

		web=$(on 1 pgrep -f '^busybox httpd')
		direct() { on 1 nsenter --target $web --all --root /bin/busybox timeout 10 /bin/busybox wget -qO- http://$1:8080/; }
		on 1 kill -STOP $(on 1 cat $dir/jobs.pid)
		echo "stale: $(direct db)"
		on 1 kill -CONT $(on 1 cat $dir/jobs.pid)

		ip link set to2 down
		eventually "as shop-dev job status db | grep \"scheduler can't connect\""
		ip link set to2 up`,
		`^  network: cluster$`, `note: script mentions db, which is on the network "cluster"`, `^group: shop/db$`, `^full: db$`,
		`^silent: shop/db$`, `^stale: shop/db$`)
}
