//go:build linux

package network

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// A Compose project's published port keeps its address after an update, and other teams' containers can't reach it. The
// machines are set up with `mezzo cluster init` and `mezzo cluster join`.
func TestPublishedPortsLast(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), `
		cluster 2; teams shop lab
		mkdir app
		# project TEXT MORE writes a project whose service web answers with the text.
		project() {
			echo "services:
			  web:
			    image: box
			    mem_limit: 32m
			    init: true
			    command: [sh, -c, 'busybox mkdir /www; echo $1 >/www/index.html; exec busybox httpd -f -p 80 -h /www']
			    ports: ['8080:80']
			    deploy: {update_config: {order: start-first}, $2}
			  client: {image: box, mem_limit: 32m, command: busybox sleep 1000, deploy: {mode: global}}" | tr -d '\t' >app/compose.yaml
		}
		project one
		address=$(as shop-dev job run app 2>&1 | grep -oE '10\.7\.0\.[12]:8080')
		eventually "curl -fsS -m 2 $address | grep one"
		project two
		as shop-dev job run app
		eventually "curl -fsS -m 2 $address | grep two"

		project other "placement: {constraints: [node.hostname == m${address:7:1}]}"
		as lab-dev job run --detach app
		eventually "as lab-dev job status app/web | grep 'another team or framework has port 8080'"
		clients() { as $1 job status app/client -o json | jq -er '.instances[] | select(.ready) | .id'; }
		eventually '[ $(clients lab-dev | wc -l) = 2 ]'
		for team in shop lab; do
			fetch="busybox wget -qO- $address || echo nothing"
			echo $team gets $(for id in $(clients $team-dev); do as $team-dev exec $id -- sh -c "$fetch"; done)
		done`,
		`^shop gets two two$`, `^lab gets nothing nothing$`)
}
