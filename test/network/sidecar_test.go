//go:build linux

package network

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// An instance's tasks share its address on the "cluster" network, and each of them resolves names. A route reaches a sidecar's port.
func TestSidecarsOnTheClusterNetwork(t *testing.T) {
	t.Parallel()
	shared := t.TempDir()
	lan.ShareHAProxy(t, shared)
	lan.RunMachines(t, shared, `
		cluster 2
		as admin install ingress --yes --set image=none --set haproxy=/mnt/tmp/shared/haproxy --set machines=m1 --set mem=128`+lan.AskingPrelude+`
		printf 'team "shop" {\nmembers = ["shop-dev"]\nhosts = ["shop.test"]\n}\n' >teams.hcl
		as admin team apply --yes teams.hcl
		site db 2 'image = "box"' | as shop-dev job run -
		cat >web.hcl <<-END
		job "web" {
		  constraint "hostname" { is = "m1" }
		  update { healthy_for = "0s" }
		  route {
		    host = "shop.test"
		    port = 9000
		  }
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
		    command   = "echo sidecar >index.html; exec busybox httpd -f -p 9000"
		  }
		}
		END
		eventually 'as shop-dev job plan web.hcl'
		as shop-dev job run web.hcl
		eventually 'curl -fsS -H "Host: shop.test" http://10.7.0.1/'
		echo "route: $(curl -fsS -H "Host: shop.test" http://10.7.0.1/)"
		echo "by name: $(get db web)"
		echo "loopback: $(get web/side 127.0.0.1)"
		echo "host: $(as shop-dev exec web/side -- busybox hostname)"`,
		`^route: sidecar$`, `^by name: db$`, `^loopback: db$`, `^host: front$`)
}
