//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// An agent on another machine gets uploads over TLS, even from a scheduler that listens on all addresses and advertises none.
// The Compose project covers two more cases. Its server would fail if Mezzo set HOST or PORT in its environment, and it
// must become ready even though nothing listens on its first published port.
func TestUploadsReachOtherMachines(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), `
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

// Masters that join later get copies of the stored jobs' uploads, so the first machine can be removed. `mezzo status`
// reports a master that can't store its copy.
func TestUploadsOutliveTheFirstMaster(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), `
		cluster 1
		mkdir site
		echo hello >site/index.html
		cat >check.hcl <<-'END'
		job "check" {
		  type = "batch"
		  parameter "WORD" {}
		  task {
		    command = "grep -x $WORD index.html"
		    upload "site" {}
		  }
		}
		END
		as admin job run check.hcl
		uploads=$dir/jobs/uploads
		for n in 2 3; do
			power_on $n
			serve $n join $(as admin cluster token --master)
			on $n sh -c "ls $uploads/*/sha256-*"
		done

		on 3 mount -t tmpfs -o ro tmpfs $uploads
		eventually "as admin status 2>&1 | grep \"can't copy\""
		cat attempt
		on 3 umount $uploads
		on 3 rm -r $uploads
		eventually "on 3 sh -c 'ls $uploads/*/sha256-*'"
		eventually 'lacks "can.t copy" as admin status'

		on 1 mezzo cluster leave --dir $dir --yes
		eventually 'MEZZO_MASTER=10.7.0.2:5050 MEZZO_CA_FILE=ca.pem MEZZO_PRINCIPAL=admin MEZZO_SECRET_FILE=admin mezzo job dispatch check WORD=hello'
		cat attempt`,
		`10\.7\.0\.3:5055 can't copy 1 of the jobs' uploads`, `succeeded`)
}
