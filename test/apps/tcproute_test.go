//go:build linux

package apps

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// Redis stays reachable at the same address after it crashes or moves to another machine. A routed TCP port belongs to
// one job for as long as that job's team is allowed to use the port.
func TestTCPRoute(t *testing.T) {
	shared := t.TempDir()
	lan.SaveHAProxyImage(t, shared)
	saveServers(t, shared)
	lan.RunMachines(t, shared, `
		cluster 2
		teams shop other
		give() {
			printf 'team "%s" {\nmembers = ["%s-dev"]\nhosts = ["*"]\nroute_ports = [%s]\n}\n' shop shop "$1" other other "$2" |
				as admin team apply --yes - >/dev/null
		}
		cat >redis.hcl <<-'END'
		variable "on" { default = "m2" }
		variable "port" { default = 6379 }
		job "redis" {
		  constraint "hostname" { is = var.on }
		  route {
		    tcp_port = var.port
		    port     = 6379
		  }
		  update {
		    healthy_for = "1s"
		    drain       = "1s"
		  }
		  task {
		    image   = "servers"
		    command = "exec redis-server --protected-mode no --save ''"
		    cpus    = 0.1
		  }
		}
		END
		# ask COMMAND sends a command on the connection 3, and pong does on a new one.
		ask() { echo "$1" >&3; timeout 10 head -n 1 <&3; }
		pong() { (exec 3<>/dev/tcp/10.7.0.1/${1:-6379}; ask PING) | grep PONG; }

		refused 'may not claim the TCP port 6379' as shop-dev job run redis.hcl
		give 6379 '"6379-6381"'
		eventually 'as shop-dev job plan redis.hcl && as other-dev job plan redis.hcl'
		as admin install ingress --yes --set image=proxy --set machines=m1 --set mem=128 --set tcp_ports=6379-6380,31500
		as shop-dev job run redis.hcl
		eventually pong
		exec 3<>/dev/tcp/10.7.0.1/6379
		ask 'SET card 1'

		refused 'tcp:6379 belongs to another team' as other-dev job run redis.hcl
		as other-dev job run redis.hcl --set port=6381
		as other-dev job run redis.hcl --set port=6380
		eventually 'pong 6380'
		echo "the idle connection: $(ask 'EXISTS card')"
		echo "from a task: $(as other-dev exec redis -- redis-cli -h 10.7.0.1 exists card)"

		as other-dev job run --detach - <<-'END'
		job "published" {
		  constraint "hostname" { is = "m1" }
		  task {
		    image   = "box"
		    command = "exec busybox httpd -f -p 8000"
		    port "http" {
		      static = 31500
		      to     = 8000
		    }
		  }
		}
		END
		eventually 'as other-dev job status published | grep "the front door has port 31500"'
		as other-dev job stop published

		ask 'SHUTDOWN NOSAVE' || true
		eventually 'as shop-dev job status redis -o json | jq -e .last_failure && pong'
		as shop-dev job run redis.hcl --set on=m1
		eventually 'lacks "redis.* m2" as shop-dev ps && pong'

		give '' '"6379-6381"'
		eventually 'pong 6380 && ! pong' # the front door still works
		as shop-dev job status redis
		as other-dev job run redis.hcl
		eventually pong

		as other-dev job run - <<-'END'
		job "pages" {
		  route {
		    host = "*.other.test"
		    port = 8000
		  }
		  task {
		    image   = "box"
		    command = "busybox mkdir /www; echo a page >/www/index.html; exec busybox httpd -f -p 8000 -h /www"
		  }
		}
		END
		eventually 'curl -fsS -H "Host: one.other.test" http://10.7.0.1/'
		as other-dev job status pages`,
		`^Route tcp://10\.7\.0\.1:6379 leads to port 6379 of 1 `, `^Route tcp:6381 isn't served: no front door has the port 6381`,
		`^the idle connection: :1`, `^from a task: 1`, `isn't served: the team has lost the right to this port`,
		`^Certificate for \*\.other\.test: none; ACME can't get one for a wildcard`)
}
