//go:build linux

package network

import "testing"

// An agent on another machine gets uploads over TLS, also from a scheduler that listens on all addresses and advertises none.
// The project would fail with the variable HOST or PORT, and publishes a port on which nothing listens.
func TestUploadsReachOtherMachines(t *testing.T) {
	t.Parallel()
	runMachines(t, t.TempDir(), `
		cluster 2; teams shop
		mkdir -p app/site
		cat >app/compose.yaml <<-'END'
		services:
		  web:
		    image: box
		    mem_limit: 64m
		    command: [sh, -c, 'exec busybox httpd -f -p $${HOST:-0.0.0.0}:$${PORT:-3000} -h /site']
		    ports: ["9229:9229", "3000:3000"]
		    volumes: ["./site:/site:ro"]
		    deploy: {placement: {constraints: [node.hostname == m2]}}
		END
		publish() {
			echo "$1" >app/site/index.html
			as shop-dev job run app
			address=$(as shop-dev job status app/web -o json | jq -er '.instances[] | select(.ready) | "\(.address):\(.ports[1].number)"')
			eventually "curl -fsS -m 5 $address"
			echo "${address%:*} says $(cat attempt)"
		}
		publish one
		as shop-dev job stop --purge app/

		on 1 sed -i -E '/^ *(advertise|raft_)/d; s/^( *listen +=).*/\1 "0.0.0.0:5055"/; s/^( *data_dir +=.*)"/\1-single"/' $dir/jobs.hcl
		restart jobs 1
		on 1 ss -Hltn 'sport = 5055' | grep -E '(\*|0\.0\.0\.0):5055'
		eventually 'as shop-dev job status'
		publish two`,
		`^10\.7\.0\.2 says one$`, `^10\.7\.0\.2 says two$`)
}
