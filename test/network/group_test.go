//go:build linux

package network

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// Two services start up even though each one's readiness check must reach the other. Each can also resolve its own name right away.
func TestGroupStartsUpByItsNames(t *testing.T) {
	t.Parallel()
	lan.RunLocal(t, nil, `
		start mezzo local
		peer() {
			cat <<-END
			job "shop/$1" {
			  aliases = ["$2"]
			  update { healthy_for = "0s" }
			  task {
			    networks = ["cluster"]
			    command  = "echo \$(getent hosts $1 localhost) is \$(hostname -i); exec busybox nc -ll -p 8080 -e /bin/echo $1"
			    ready { command = "busybox nc $3 8080" }
			  }
			}
			END
		}
		{ peer web Web_App my_db; peer my-db my_db web_app; } | mezzo job run -
		mezzo logs shop/web | awk '$1 == $NF && /localhost/ { print "web knows itself" }'
		mezzo job stop shop/
		stop`,
		`^shop/web: version 1 is deployed`, `^shop/my-db: version 1 is deployed`, `^web knows itself$`, `^shop/web: stopped$`)
}
