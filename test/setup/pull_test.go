//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// builderPrelude installs a fake `docker save`, which writes the test image "box" no matter which image is asked for.
const builderPrelude = `
printf '#!/bin/sh\ncat "%s"\n' "$PWD/shared/box:latest.tar" >builder
chmod +x builder
export MEZZO_BUILDER=$PWD/builder
`

// An agent on another machine pulls a team's image from the scheduler, using the cluster's CA. Another team can't use the
// image, even on that agent.
func TestClusterImagesStayWithTheirTeam(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), builderPrelude+`
		cluster 2; teams shop ml
		digest=$(as shop-dev image push app:v1 -o json | jq -er .digest)
		# job NAME IMAGE TASK_SETTINGS
		job() {
			cat >$1.hcl <<-END
			job "$1" {
			  constraint "hostname" { is = "m2" }
			  update { healthy_for = "0s" }
			  task {
			    image = "$2"
			    mem   = 32
			    $3
			  }
			}
			END
		}
		instance() { as shop-dev job status $1 -o json | jq -er '.instances[] | select(.ready) | .id'; }
		job web images.mezzo/shop/app:v1 'args = ["/bin/busybox", "sleep", "1001"]'
		as shop-dev job run web.hcl
		as shop-dev logs --stderr web | grep 'from the job schedulers'

		for image in app:v1 app@$digest app:v1@$digest; do
			job copy images.mezzo/shop/$image 'command = "true"'
			refused "team ml can't use the image" as ml-dev job run copy.hcl
			refused 'only the jobs of the team' as admin run --user nobody --constraint hostname=m2 --image images.mezzo/shop/$image -- true
		done
		job copy images.mezzo/ml/app@$digest 'command = "true"'
		refused "don't have" as ml-dev job run copy.hcl

		on 2 ip rule add to 10.7.0.1 ipproto tcp dport 5055 prohibit
		refused 'connect' on 2 curl -fsSk https://10.7.0.1:5055/health
		before=$(instance web)
		on 2 kill -KILL $(on 2 pgrep -f '^/bin/busybox sleep 1001')
		eventually "instance web | grep -vx $before"
		echo restarted from the cache`,
		`from the job schedulers \[https://10\.7\.0\.1:5055\]`, `^restarted from the cache$`)
}

// Images can still be pulled while one scheduler's machine is off. The agent chooses which scheduler to try first, so the
// test pulls several images to make it likely that one pull tries that machine.
func TestImagesOutliveASchedulersMachine(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), builderPrelude+`
		cluster 1
		for n in 2 3; do
			power_on $n
			serve $n join $(as admin cluster token --master) >/dev/null
		done
		for n in 1 2 3 4; do as admin image push app$n; done
		power_off 3
		for n in 1 2 3 4; do
			cat >run$n.hcl <<-END
			job "run$n" {
			  type = "batch"
			  constraint "hostname" { is = "m2" }
			  task {
			    image   = "images.mezzo/default/app$n"
			    command = "true"
			  }
			}
			END
			eventually "as admin job run run$n.hcl"
			as admin logs --stderr run$n
		done`,
		`from the job schedulers \[\S+ \S+ https://10\.7\.0\.3:5055\]`, `Image images\.mezzo/default/app4\S+ is ready`)
}
