//go:build linux

package network

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// The administrator of a new cluster installs the front door (the ingress proxy) with one command. It runs in the default team,
// but that team's members can't exec into it or stop it. A team that hides its DNS names can still expose a job.
func TestRightsOnTheNetwork(t *testing.T) {
	shared := t.TempDir()
	lan.ShareHAProxy(t, shared)
	lan.RunMachines(t, shared, `
		cluster 1
		as admin install ingress --yes --set image=none --set haproxy=/mnt/tmp/shared/haproxy
		teams default shop other
		door=$(as default-dev ps | grep -o '^ingress[^ ]*')
		as admin exec $door -- ls front-door/haproxy.cfg
		refused 'only administrators may enter' as default-dev exec $door -- ls front-door
		refused 'only administrators' as default-dev cp $door:front-door/haproxy.cfg copy
		refused 'not allowed|not authorized' as default-dev logs $door
		refused 'only administrators may run, change or stop' as default-dev job stop ingress
		refused 'only administrators may run, change or stop' as shop-dev install ingress --yes

		echo 'team "shop" {
		  members = ["shop-dev"]
		  hosts   = ["shop.test"]
		  dns     = false
		}' | tee teams.hcl
		as admin team apply --yes teams.hcl
		server() { echo "job \"$1\" {
		  $2
		  task {
		    image   = \"box\"
		    command = \"busybox mkdir /www; echo I am $1 >/www/index.html; exec busybox httpd -f -p 8000 -h /www\"
		    cpus    = 0.1
		    $3
		  }
		}"; }
		server api $'route {\n host = "shop.test"\n port = 8000\n}' $'expose {\n port = 8000\n teams = ["other"]\n}' >api.hcl
		eventually 'as shop-dev job plan api.hcl'
		as shop-dev job run api.hcl
		server private | as shop-dev job run -
		for team in other default; do server client | as $team-dev job run -; done
		get() { as $1-dev exec client -- busybox wget -qO- http://$2.shop.mezzo:8000/; }

		eventually 'curl -fsS -H "Host: shop.test" http://10.7.0.1/'
		eventually 'get other api'
		get other api
		refused 'bad address' get other private
		refused 'bad address' get default api`,
		`^I am api$`)
}
