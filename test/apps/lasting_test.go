//go:build linux

package apps

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// lastingPrelude defines shell functions for jobs that serve a fixed text over HTTP, on port 8080. The functions work
// without contacting the masters or the scheduler.
const lastingPrelude = `
# app NAME TEXT TASK_SETTINGS prints a job.
app() {
	cat <<-END
	job "$1" {
	  update { healthy_for = "0s" }
	  task {
	    image   = "box"
	    mem     = 32
	    command = "echo $2 >index.html; exec busybox httpd -f -p 8080 -r $1"
	    ready { number = 8080 }
	    $3
	  }
	}
	END
}
# server N NAME prints the process of such a job on a machine, and inside N NAME COMMAND runs a machine's program in its network.
server() { on $1 pgrep -of "^busybox httpd .* -r $2\$"; }
no_server() { lacks "^busybox httpd .* -r $2\$" on $1 ps -eww -o args=; }
inside() { on $1 nsenter --target $(server $1 $2) --net "${@:3}"; }
# lookup CLIENT NAME and fetch CLIENT ADDRESS are for a client on m1.
lookup() { inside 1 $1 busybox nslookup -type=a $2 127.0.0.11 | sed -n 's/^Address: \(10\.64\.[0-9.]*\)$/\1/p' | grep .; }
fetch() { inside 1 $1 curl -sS -m 5 http://$2:8080/; }
`

// nginx resolves its upstream's name only at startup, so that address must keep working when the upstream is replaced.
func TestNginxKeepsItsUpstream(t *testing.T) {
	t.Parallel()
	cache, err := os.UserCacheDir()
	check(t, err)
	shared := t.TempDir()
	saveComposeImages(t, shared, filepath.Join(cache, "mezzo-test/workloads"))
	lan.RunMachines(t, shared, lastingPrelude+`
		cluster 2
		teams shop
		app app one | as shop-dev job run -
		here=1 there=2
		if server 1 app; then here=2 there=1; fi
		as shop-dev job run - <<-END
		job "proxy" {
		  constraint "hostname" { is = "m$here" }
		  update { healthy_for = "0s" }
		  task {
		    image = "nginx"
		    file "/etc/nginx/nginx.conf" {
		      content = "user nginx; events {} http { server { listen 8080; location / { proxy_pass http://app:8080; } } }"
		    }
		    ready { number = 8080 }
		  }
		}
		END
		nginx=$(on $here pgrep -of '^nginx: master')
		ask() { on $here nsenter --target $nginx --net curl -sS -m 10 http://127.0.0.1:8080/; }
		[ $(ask) = one ]

		# during COMMAND prints the different answers that a client gets, until the command has moved the only instance to the machine $to.
		during() {
			(until [ -e enough ]; do ask 2>&1 || true; sleep 0.05; done >answers) &
			local client=$!
			"$@"
			eventually "[ \$(as admin ps | grep -c 'app.*RUNNING') = 1 ] && server $to app && no_server $((3 - to)) app"
			touch enough; wait $client; rm enough
			ask >>answers
			echo "answers during ${*:3:2}:" $(uniq answers)
		}
		to=$here during as admin agent drain m$there

		eventually "as admin agent reactivate m$there"
		app app two | sed "1a constraint \"hostname\" { is = \"m$there\" }" >app.hcl
		to=$there during as shop-dev job run app.hcl

		old=$(server $there app)
		on $there kill -KILL $old
		eventually "lacks '^ *$old$' on $there ps -e -o pid="
		eventually 'ask | grep -x two'
		on $here kill -0 $nginx`,
		`^answers during agent drain: one$`, `^answers during job run: one two$`)
}

// Two teams share a machine. A redirect from an old address doesn't give the other team access to an unexposed port.
// Redirects keep working through outages of mezzo-dns, the agent, the master and the scheduler.
func TestAddressesLastForTwoTeams(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), lastingPrelude+`
		cluster 1
		teams shop billing
		expose=$'expose {\nport = 8080\nteams = ["billing"]\n}'
		sidecar='task "side" {\nlifecycle = "sidecar"\nimage = "box"\nmem = 32\ncommand = "exec busybox sleep 1000"\n}'
		{ app api open "$expose"; app private private; app web web | sed "1a $sidecar"; } | as shop-dev job run -
		app report report | as billing-dev job run -
		api=$(lookup web api.shop.mezzo) private=$(lookup web private.shop.mezzo)
		[ $(lookup report api.shop.mezzo) = $api ]
		# replace kills the instance of api, and waits until its first address leads both teams to the next.
		replace() {
			local old=$(server 1 api)
			on 1 kill -KILL $old
			eventually "lacks '^ *$old$' on 1 ps -e -o pid="
			eventually "fetch web $api && fetch report $api"
		}
		replace
		echo "exposed: $(fetch report $api)"

		echo what was given out survives
		on 1 kill -KILL $(on 1 pgrep -x 'mezzo-dns|isolator-linux')
		restart agent 1
		replace

		echo redirects need no master and no scheduler
		daemons=$(on 1 cat $dir/master.pid)' '$(on 1 cat $dir/jobs.pid)
		on 1 kill -STOP $daemons
		old=$(on 1 pgrep -x mezzo-dns)
		on 1 kill -KILL $old
		eventually "inside 1 report busybox nslookup -type=a ip-7f000001.example. 127.0.0.11 | grep NXDOMAIN"
		sleep 1
		echo "alone: $(fetch report $api)"
		on 1 kill -CONT $daemons

		echo rules of its own get a task nowhere
		inside 1 report nft "table ip own { chain out { type nat hook output priority -150; ip daddr $api dnat to $private; }; }"
		refused 'connect' fetch report $api
		inside 1 report nft delete table ip own

		echo a successor that exposes nothing stays closed
		app api closed | as shop-dev job run -
		eventually "[ \$(as admin ps | grep -c 'api.*RUNNING') = 1 ] && fetch web $api | grep closed"
		refused 'connect' fetch report $api`,
		`^exposed: open$`, `^alone: open$`)
}

// The range has only four addresses, so the address of an ended container is reused right away.
func TestFreshAnswerWinsInAFullRange(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), lastingPrelude+`
		# A range can't shrink below a leased block. So keep init from trying a container, for which it needs a static mezzo-fetch.
		mv /run/bin/mezzo-fetch /run/bin/fetch
		sed 's/^build\tCGO_ENABLED=0$/build\tCGO_ENABLED=1/' /run/bin/fetch | install /dev/stdin /run/bin/mezzo-fetch
		cluster 1
		mv /run/bin/fetch /run/bin/mezzo-fetch
		grep "isn't a static program" out1
		printf 'plugin "hook" "cluster" {\n config {\n range = "10.64.0.0/30"\n block_size = 4\n }\n}\n' | on 1 tee -a $dir/master.hcl >/dev/null
		restart master 1
		teams shop
		{ app api one; app web web; app idle idle; } | as shop-dev job run -
		old=$(lookup web api.shop.mezzo)
		[ $(lookup idle api.shop.mezzo) = $old ]
		app api two | as shop-dev job run -
		eventually "[ \$(as admin ps | grep -c 'api.*RUNNING') = 1 ] && fetch web $old | grep two"

		app other other | as shop-dev job run -
		[ $(lookup web other.shop.mezzo) = $old ]
		echo "after a fresh answer: $(fetch web $old)"
		echo "without one: $(fetch idle $old)"

		app late late | as shop-dev job run --detach -
		eventually 'as shop-dev job status late | grep "the range 10.64.0.0/30 is used up: set a larger range"'`,
		`^after a fresh answer: other$`, `^without one: two$`)
}

// lastingScript replaces a server repeatedly. Each time, it measures the delay from when the new server is ready until it answers
// at the first server's address. It then alternates between measuring throughput to that old address and to the server's
// current address. Both containers are on one machine, where the cost of address translation is most visible.
const lastingScript = lastingPrelude + `
cluster 1
teams shop
{ app api 0; app client client; app direct direct; } | as shop-dev job run -
first_address=$(lookup client api.shop.mezzo)
for round in $(seq $rounds); do
	inside 1 client bash -c "until [ \"\$(curl -s -m 1 http://$first_address:8080/)\" = $round ]; do sleep 0.01; done; date +%s.%N" >led &
	watcher=$!
	app api $round | as shop-dev job run - >/dev/null
	wait $watcher
	ready=$(as shop-dev job status api -o json |
		jq -r '[.. | objects | select(.phase == "running" and .index != null) | .ready | strings] | max')
	echo "delay $(cat led) $(date -d $ready +%s.%N)"
	eventually "[ \$(as admin ps | grep -c 'api.*RUNNING') = 1 ]"
done
own_address=$(lookup client api.shop.mezzo)
inside 1 api iperf3 --server --daemon
rate() { inside 1 $1 iperf3 --client $2 --time 1 --json | jq -e .end.sum_received.bits_per_second; }
eventually "rate direct $own_address"
for _ in $(seq $rounds); do echo "rates $(rate client $first_address) $(rate direct $own_address)"; done
`

// BenchmarkLastingAddress measures how soon traffic to a replaced instance's address reaches the replacement, once that is ready.
// It also compares the throughput of this redirected traffic with that of a direct connection. Each iteration measures both
// once, so use about -benchtime 9x.
func BenchmarkLastingAddress(b *testing.B) {
	rounds := 0
	for b.Loop() {
		rounds++
	}
	script := fmt.Sprintf("rounds=%d%s", min(rounds, 25), lastingScript)
	out := lan.RunMachines(b, b.TempDir(), script, `^delay [\d.]+ [\d.]+$`, `^rates [\d.]+ [\d.]+$`)
	byUnit := map[string][]float64{}
	for _, match := range regexp.MustCompile(`(?m)^(delay|rates) ([\d.]+) ([\d.]+)$`).FindAllStringSubmatch(out, -1) {
		x, _ := strconv.ParseFloat(match[2], 64)
		y, _ := strconv.ParseFloat(match[3], 64)
		if match[1] == "delay" {
			byUnit["delay-s"] = append(byUnit["delay-s"], x-y)
		} else {
			byUnit["ratio"] = append(byUnit["ratio"], x/y)
			byUnit["own-Gbit/s"] = append(byUnit["own-Gbit/s"], y/1e9)
		}
	}
	b.ReportMetric(0, "ns/op")
	for unit, all := range byUnit {
		b.Logf("%s of each round: %.2f", unit, all)
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], unit)
	}
}
