//go:build linux

package network

import "testing"

// The tasks of an instance share its address on the network cluster, and each of them resolves names.
func TestSidecarsOnTheClusterNetwork(t *testing.T) {
	t.Parallel()
	runMachines(t, t.TempDir(), `
		cluster 2`+askingPrelude+`
		site db 2 'image = "box"' | as shop-dev job run -
		as shop-dev job run - <<-END
		job "web" {
		  constraint "hostname" { is = "m1" }
		  update { healthy_for = "0s" }
		  task "fetch" {
		    lifecycle = "init"
		    image     = "box"
		    command   = "busybox wget -O /shared/index.html http://db:8080/"
		  }
		  task {
		    image    = "box"
		    hostname = "front"
		    command  = "exec busybox httpd -f -p 8080 -h /shared"
		    ready { number = 8080 }
		  }
		  task "side" {
		    lifecycle = "sidecar"
		    image     = "box"
		    command   = "exec busybox sleep 1000"
		  }
		}
		END
		echo "by name: $(get db web)"
		echo "loopback: $(get web/side 127.0.0.1)"
		echo "host: $(as shop-dev exec web/side -- busybox hostname)"`,
		`^by name: db$`, `^loopback: db$`, `^host: front$`)
}
