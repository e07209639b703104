//go:build linux

package pools

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// A task that dispatches workers can call the scheduler over verified TLS, with no setup besides its environment variables.
// That works from the "cluster" network, on a different machine than the scheduler's.
func TestHeadsReachTheScheduler(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), `
		cp $(command -v mezzo) shared/
		cluster 2; teams red
		cat >pool.hcl <<-'END'
		job "worker" {
		  type = "batch"
		  parameter "N" {}
		  task { command = "[ $N = 0 ] || exec sleep 1000" }
		}
		job "head" {
		  type = "batch"
		  constraint "hostname" { is = "m2" }
		  task {
		    dispatches = ["worker"]
		    command    = <<-EOT
		      set -e
		      PATH=/mnt/tmp/shared:$PATH
		      curl -fsS --cacert $MEZZO_CA_FILE -H "Authorization: Bearer $(cat $MEZZO_TOKEN_FILE)" \
		        $MEZZO_SCHEDULER/v1/dispatches/worker
		      cd /
		      mezzo job dispatch $MEZZO_DISPATCHES N=0 --id short
		      mezzo job dispatch worker N=1 --id long --detach
		      mezzo job status
		      mezzo job status worker/dispatch-long
		      mezzo job stop --purge worker/dispatch-long
		      mezzo job secret list 2>&1 || true
		    EOT
		  }
		}
		job "boxed" {
		  type = "batch"
		  after = ["head"]
		  task {
		    image      = "box"
		    user       = "4321"
		    dispatches = ["worker"]
		    command    = "cd /bin; echo $MEZZO_TEAM $MEZZO_SCHEDULER; cat $MEZZO_CA_FILE; busybox head -c 10 $MEZZO_TOKEN_FILE; echo"
		  }
		}
		END
		as red-dev job run pool.hcl || { as red-dev logs head; false; }
		as red-dev logs head
		as red-dev logs boxed`,
		`\[\]`, `worker/dispatch-short: run 1 succeeded`, `the token of job head can only start, view and stop dispatches of worker`,
		`red https://10\.7\.0\.1:5055$`, `BEGIN CERTIFICATE`, `mezzo-head$`)
}
