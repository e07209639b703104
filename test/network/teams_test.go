//go:build linux

package network

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// All kinds of work from a new team run on the "cluster" network. The team can use the machine's network only after an
// administrator allows it. The team named default keeps using the machine's network.
func TestNewTeamStaysOffTheMachinesNetwork(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), `
		cluster 1; teams shop
		look='echo address $(busybox hostname -i)'
		run() { printf 'job "%s" {\ntype = "batch"\ntask {\ncommand = "%s"\n%s\n}\n}\n' $2 "$look" "$3" | as $1 job run -; }
		run shop-dev plain
		echo "job: $(as shop-dev logs plain)"

		marathon() { curl -fsS --cacert ca.pem -u "shop-dev:$(<shop-dev)" -H 'Content-Type: application/json' https://10.7.0.1:5055/v2/"$@"; }
		serve="$look; echo served >index.html; exec busybox httpd -f -p \$PORT0"
		marathon apps -d "$(jq -n --arg cmd "$serve" '{id: "app", $cmd, cpus: 0.1, healthChecks: [{protocol: "HTTP", intervalSeconds: 1}]}')"
		marathon pods -d "$(jq -n --arg shell "$look; exec sleep 1000" \
			'{id: "pod", containers: [{name: "a", resources: {cpus: 0.1, mem: 32}, exec: {command: {$shell}}}]}')"
		echo
		for name in app pod; do
			eventually "as shop-dev logs $name | grep address"
			echo "$name: $(as shop-dev logs $name)"
		done
		eventually 'marathon apps/app | jq -e ".app.tasksHealthy == 1"'
		curl -fsS http://10.7.0.1:$(marathon apps/app | jq '.app.tasks[0].ports[0]')/

		line='networks = ."cluster", "host". in teams.hcl'
		refused "$line" run shop-dev named 'networks = ["host"]'
		refused "$line" run shop-dev parameter $'image = "box"\ndocker_parameters = ["net=host"]'
		as admin user add --for-team shop >shop
		refused "$line" as shop run --role shop --user nobody -- true

		allow shop host
		eventually "run shop-dev allowed 'networks = [\"host\"]' || { as shop-dev job stop --purge allowed; false; }"
		run shop-dev later
		echo "later: $(as shop-dev logs later)"
		look='busybox ip -4 address'
		MEZZO_TEAM=default run admin old
		as admin logs old | sed 's/^ */default: /'`,
		`^job: address 10\.64\.`, `^app: address 10\.64\.`, `^pod: address 10\.64\.`, `^served$`, `^later: address 10\.64\.`,
		`^default: inet 10\.7\.0\.1/`)
}
