//go:build linux

package apps

import (
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// laptopPrelude defines shell functions that run jobs on m2, and sets up m9 as a laptop that can reach only the master.
const laptopPrelude = `
cluster 2
teams shop other
allow shop host
boot 9
on 9 ip route add prohibit 10.7.0.2
laptop() { on 9 env MEZZO_MASTER=10.7.0.1:5050 MEZZO_CA_FILE=ca.pem MEZZO_PRINCIPAL=$1 MEZZO_SECRET_FILE=$1 mezzo "${@:2}"; }
# job NAME IMAGE COMMAND [LINES] starts a service.
job() {
	printf 'job "%s" {\nconstraint "hostname" { is = "m2" }\ntask {\nimage = "%s"\ncommand = "%s"\ncpus = 0.2\n%s\n}\n}\n' "$1" "$2" "$3" "$4" |
		as shop-dev job run --detach - >/dev/null
}
running() { eventually "as shop-dev job status $1 | grep '1 of 1 ready'"; }
# forward NAME ARGUMENTS runs the command in the background, with its output in the file log-NAME.
forward() { laptop shop-dev forward "${@:2}" >log-$1 2>&1 & forwarding=$!; eventually "grep Forwarding log-$1"; }
send() { on 9 timeout 60 busybox nc "$@"; }
redis() { printf '%s\r\nQUIT\r\n' "$2" | send ${3:-127.0.0.1} $1 | tr -d '\r'; }
`

const forwardScenes = `
job tools box 'nc -ll -p 9000 -e sha256sum & echo hello >index.html; exec httpd -f -p 8080' 'port "http" { to = 8080 }'
job outside box 'echo outside >index.html; exec httpd -f -p $PORT0' $'networks = ["host"]\nport "http" {}'
as shop-dev job run --detach - <<'END'
job "paired" {
  constraint "hostname" { is = "m2" }
  task "web" {
    image   = "box"
    command = "echo paired >index.html; exec httpd -f -p $(hostname -i):8080"
    cpus    = 0.1
    port "http" { to = 8080 }
  }
  task "idle" {
    lifecycle = "sidecar"
    image     = "box"
    command   = "sleep 1000"
    cpus      = 0.1
  }
}
END
job store/db servers "exec redis-server --bind 127.0.0.1 --save ''"

echo == names, several ports and half-closes
running tools
forward tools tools http 9001:9000 9002
eventually 'on 9 curl -fsS 127.0.0.1:8080 | grep hello'
head -c 5000000 /dev/urandom >noise
[ "$(send 127.0.0.1 9001 <noise)" = "$(sha256sum <noise)" ]

echo == bad input
send 127.0.0.1 9002 </dev/null || true
eventually 'grep "port 9002.*connection refused.*is it ready" log-tools'
refused 'address already in use; choose another port' laptop shop-dev forward tools 8080
refused 'no TCP port called "ftp"; it has http' laptop shop-dev forward tools ftp
refused 'invalid port' laptop shop-dev forward tools 70000
refused 'not found' laptop other-dev forward tools 0:8080
laptop shop-dev forward --until-input-ends tools 0:8080 </dev/null

echo == the network of the machine
running outside
forward outside outside 7000:http 7001:5051
eventually 'on 9 curl -fsS 127.0.0.1:7000 | grep outside'
send 127.0.0.1 7001 </dev/null || true
eventually 'grep "port 5051 .*only the ports that it has been given" log-outside'

echo == a task with a sidecar, which listens only on its own address
running paired
forward paired paired 7002:http
eventually 'on 9 curl -fsS 127.0.0.1:7002 | grep paired'
laptop shop-dev job proxy paired --listen 127.0.0.1:7081 >log-proxy2 2>&1 &
eventually 'on 9 curl -fsS 127.0.0.1:7081 | grep paired'

echo == job proxy
laptop shop-dev job proxy tools --listen 127.0.0.1:7080 >log-proxy 2>&1 &
eventually 'on 9 curl -fsS 127.0.0.1:7080 | grep hello'

echo == a server on the loopback address, and its next instance
running store/db
forward db store/db 6379
eventually 'redis 6379 "SET a 1" | grep OK'
redis 6379 'GET a' localhost | grep -x 1
as shop-dev job restart store/db >/dev/null
eventually 'redis 6379 "EXISTS a" | grep -x :0'
grep 'new connections go to' log-db
as admin audit --by shop-dev --action FORWARD_PORT -o json | grep -m1 'port 6379'

echo == many connections of one person
on 9 bash -c 'ulimit -n 2000; for n in {1..700}; do exec {fd}<>/dev/tcp/127.0.0.1/6379; done; until [ -e enough ]; do sleep 0.2; done' &
eventually 'grep "status 429" log-db'
laptop admin forward store/db 7379:6379 >log-bystander 2>&1 &
eventually 'grep Forwarding log-bystander'
redis 7379 PING | grep PONG
laptop other-dev ps
touch enough
eventually 'redis 6379 PING | grep PONG'

echo == the right ends
on 9 bash -c 'exec 3<>/dev/tcp/127.0.0.1/6379; printf "PING\r\n" >&3; cat <&3; echo cut off' >held 2>&1 &
eventually 'grep PONG held'
printf 'team "shop" {\nviewers = ["shop-dev"]\nnetworks = ["cluster", "host"]\n}\n' | as admin team apply --yes - >/dev/null
eventually 'grep "cut off" held'
refused 'not allowed' laptop shop-dev forward store/db 0:6379
redis 6379 PING || true
wait $forwarding || echo "the command has ended with $?"
`

// From a laptop that reaches only the master, a team member uses Redis and other servers. Access ends when the member becomes a viewer.
func TestForward(t *testing.T) {
	shared := t.TempDir()
	saveServers(t, shared)
	lan.RunMachines(t, shared, laptopPrelude+forwardScenes, `^the command has ended with 1$`)
}

// BenchmarkForward reads 300 MB from dd in a task, alternating between `mezzo exec` and `mezzo forward`.
// The client, the master and the agent are all on one machine.
func BenchmarkForward(b *testing.B) {
	out := lan.RunMachines(b, b.TempDir(), `
		cluster 1
		dd='busybox dd if=/dev/zero bs=1000000 count=300 status=none'
		printf 'job "source" {\ntask {\nimage = "box"\ncpus = 1\ncommand = "exec nc -ll -p 9000 -e %s"\n}\n}\n' "$dd" | on 1 mezzo job run -
		on 1 mezzo forward source 9000 >log-forward 2>&1 &
		eventually 'grep Forwarding log-forward'
		took() {
			local began=$(date +%s%N)
			[ $(on 1 bash -c "$2 | wc -c") = 300000000 ]
			echo "$1 took $(($(date +%s%N) - began))"
		}
		for round in 1 2 3 4 5; do
			took exec "mezzo exec source -- $dd"
			took forward 'cat </dev/tcp/127.0.0.1/9000'
		done`)
	for _, way := range []string{"exec", "forward"} {
		var rates []float64
		for _, match := range regexp.MustCompile(way+` took (\d+)`).FindAllStringSubmatch(out, -1) {
			nanoseconds, _ := strconv.ParseFloat(match[1], 64) // the match has only digits
			rates = append(rates, 300e9/nanoseconds)
		}
		b.Logf("%s: %.0f MB/s", way, rates)
		slices.Sort(rates)
		b.ReportMetric(rates[len(rates)/2], way+"-MB/s")
	}
}
