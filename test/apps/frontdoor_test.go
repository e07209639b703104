//go:build linux

package apps

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// routedService writes a job file for a web service. Its page responds slowly, and shows a given text and the client's address.
const routedService = `
cat >web.hcl <<-'END'
variable "text" {}
variable "host" { default = "shop.test" }
job "web" {
  count = 2
  route {
    host = var.host
    port = 8000
  }
  update {
    strategy    = "canary"
    healthy_for = "1s"
    drain       = "3s"
  }
  task {
    image   = "box"
    command = "exec busybox httpd -f -p 8000 -h /www"
    file "/www/cgi-bin/index.cgi" {
      mode    = "0555"
      content = "#!/bin/sh\nbusybox sleep 0.2; echo Content-Type: text/plain; echo; echo ${var.text}@$HTTP_X_FORWARDED_FOR"
    }
  }
}
END
get() { curl -fsS -m 20 -d x -H 'X-Forwarded-For: 192.0.2.1' -H "Host: ${1:-shop.test}" http://10.7.0.1${2:-/}; }
instances() { as shop-dev job status web -o json | jq -c '[.instances[].id]'; }
`

// A front door that runs from an image keeps serving a job during a canary update, a drain, the door's own replacement,
// and a scheduler outage.
func TestFrontDoor(t *testing.T) {
	shared := t.TempDir()
	lan.SaveHAProxyImage(t, shared)
	lan.RunMachines(t, shared, routedService+`
		cluster 2
		teams shop other
		for team in shop other; do printf 'team "%s" {\nmembers = ["%s-dev"]\nhosts = ["*"]\n}\n' $team $team; done >teams.hcl
		as admin team apply --yes teams.hcl
		eventually 'as shop-dev job plan web.hcl --set text=one && as other-dev job plan web.hcl --set text=one'
		as shop-dev job run web.hcl --set text=one --set host=first.test
		as shop-dev job status web
		as admin install ingress --yes --set image=proxy --set machines=m1 --set mem=128
		eventually 'get first.test'

		before=$(instances)
		as shop-dev job run web.hcl --set text=one
		eventually 'get && refused "returned error: 404" get first.test'
		[ $before = $(instances) ]
		refused 'shop.test/ belongs to another team' as other-dev job run web.hcl --set text=one --set host=SHOP.test.
		as other-dev job run web.hcl --set text=other --set host=first.test
		refused 'first.test/ belongs to another team' as shop-dev job rollback web

		for n in 1 2; do
			until [ -e done ]; do get 2>&1 || echo lost; done >answers$n &
			clients[$n]=$!
		done
		as shop-dev job run web.hcl --set text=two
		eventually 'grep two answers1'
		as shop-dev job status web
		as shop-dev job promote web

		# These routes don't fit into one call to the agent.
		long=$(printf %0250d 0)
		for n in $(seq 24); do
			printf 'job "many%d" {\ncount = 0\ntask { image = "box" }\n' $n
			for r in $(seq 32); do printf 'route {\nhost = "h%d-%d.test"\npath = "/%s"\nport = 80\n}\n' $n $r $long; done
			echo }
		done >many.hcl
		as other-dev job run many.hcl >/dev/null
		for n in $(seq 24); do eventually "get h$n-32.test /$long 2>&1 | grep 503"; done

		as shop-dev job status web | grep -q ' m2 '
		as admin agent drain m2
		as admin job restart ingress
		restart jobs 1
		touch done
		wait ${clients[@]}
		echo answers: $(sort -u answers*)
		eventually 'as admin job status ingress'
		as admin job status ingress`,
		`^Route http://first\.test/ isn't served: no front door is installed`, `^Route http://shop\.test/ leads to port 8000 of 3 of the instances`,
		`^answers: one@10\.7\.0\.254 two@10\.7\.0\.254$`,
		`^ingress: version 2 is deployed, 1 of 1 ready\nStarted by admin\nImage .*\n\nINSTANCE`)
}
