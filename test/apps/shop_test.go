//go:build linux

package apps

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// shopJobs runs the shop team's Redis on m1, its PostgreSQL on m2, and a web server on each machine. For each request,
// a web server stores a customer's card in both databases, and responds with the number of cards in each.
const shopJobs = `
on 2 iptables -P FORWARD DROP # as on a machine with Docker
redis() {
	as shop-dev job run "${@:2}" - <<-END
	job "redis" {
	  constraint "hostname" { is = "m1" }
	  task {
	    image   = "servers"
	    command = "exec redis-server --protected-mode no --save ''"
	    cpus    = 0.1
	    port "redis" { to = 6379 }
	    $1
	  }
	}
	END
}
redis '' --detach
as shop-dev job run --detach - <<'END'
job "db" {
  constraint "hostname" { is = "m2" }
  task {
    image   = "servers"
    command = "mkdir -p /var/run/postgresql; exec postgres-entrypoint postgres -c fsync=off"
    cpus    = 0.5
    mem     = 512
    env     = { PGDATA = "/data", POSTGRES_PASSWORD = "secret" }
    files   = { "/docker-entrypoint-initdb.d/cards.sql" = "CREATE TABLE cards (number text);" }
  }
}
END
cat >visit <<'END'
printf 'Content-Type: text/plain\r\n\r\n'
export PGPASSWORD=secret PGSSLMODE=disable PGCONNECT_TIMEOUT=10
echo "redis $(timeout 10 redis-cli -h redis -p 6379 RPUSH cards card-of-a-customer 2>&1)" \
	"db $(psql -h db -p 5432 -U postgres -qtA -c "INSERT INTO cards VALUES ('card-of-a-customer')" -c 'SELECT count(*) FROM cards' 2>&1)"
END
cat >web.hcl <<'END'
job "web" {
  count = 3
  constraint "hostname" { max_per = 1 }
  task {
    image   = "servers"
    command = "mkdir cgi-bin; (echo '#!/bin/sh'; cat visit) >cgi-bin/visit; chmod +x cgi-bin/visit; exec busybox httpd -f -p 8080"
    cpus    = 0.1
    files   = { visit = file("visit") }
    port "http" { to = 8080 }
  }
}
END
as shop-dev job run web.hcl

# forwarded JOB prints the agents' addresses and ports that lead to a job, and inner JOB its first container's address.
forwarded() { as shop-dev job status $1 | grep -o '10\.7\.0\.[0-9]*:[0-9]*' | sort -u; }
inner() { as shop-dev job status $1 -o json | jq -er '.instances[0].ip'; }
# visit asks each web server once.
visit() {
	local address
	[ $(wc -w <<<$webs) = 3 ] || return
	for address in $webs; do curl -fsS -m 30 $address/cgi-bin/visit | tee /dev/stderr | grep -qE '^redis [0-9]+ db [0-9]+$' || return; done
}
webs=$(forwarded web)
eventually visit
`

// shopIsolation tries to reach the shop's servers from another team's tasks. It first shows that each route works for a
// client that is allowed to use it.
const shopIsolation = `
# probe USER JOB MACHINE SETTING runs a task from which to try ports.
probe() {
	as $1 job run --detach - <<-END
	job "$2" {
	  constraint "hostname" { is = "$3" }
	  task {
	    image   = "box"
	    command = "exec busybox sleep 1000"
	    cpus    = 0.1
	    $4
	  }
	}
	END
}
# is STATE USER JOB HOST:PORT... checks that ports are open or closed to a job.
is() {
	local to got wrong=0
	for to in "${@:4}"; do
		got=$(as $2 exec $3 -- sh -c "busybox nc -w 5 ${to/:/ } -e busybox true 2>/dev/null && echo open || echo closed")
		[ "$got" = $1 ] || { echo "for $3 of $2, $to is $got, want $1"; wrong=1; }
	done
	return $wrong
}
probe shop-dev friend m3
for n in 1 2; do
	probe other-dev container$n m$n
	probe other-dev plain$n m$n 'networks = ["host"]'
done
for job in container1 container2 plain1 plain2; do eventually "as other-dev exec $job -- busybox true"; done
eventually 'as shop-dev exec friend -- busybox true'
redis_port=$(forwarded redis) redis_address=$(inner redis):6379 db_address=$(inner db):5432
is open shop-dev friend redis:6379 db:5432 redis.shop.mezzo:6379 db.shop.mezzo:5432 $redis_address $db_address $redis_port
printf 'PING\r\nQUIT\r\n' | curl -sS -m 10 telnet://$redis_port | grep PONG
for job in container1 container2 plain1 plain2; do
	is open other-dev $job 10.7.0.1:5050
	is closed other-dev $job redis:6379 redis.shop.mezzo:6379 db.shop.mezzo:5432 $redis_address $db_address $redis_port redis.shop.mezzo:${redis_port#*:}
done
is closed other-dev plain1 127.0.0.1:${redis_port#*:}

echo the shop exposes Redis
redis 'expose {
  port  = 6379
  teams = ["other"]
}'
for job in container1 container2; do
	eventually "is open other-dev $job redis.shop.mezzo:6379"
	is closed other-dev $job db.shop.mezzo:5432 $db_address
done
is closed other-dev plain2 $(inner redis):6379
eventually visit
`

// shopCapture captures packets in two places: on the network link to m2, and on all interfaces inside m2. The customers'
// card data must be readable only in the second capture, because traffic between machines is encrypted.
const shopCapture = `
record='tcpdump -Z root -n -U --immediate-mode'
$record -i to2 -w cable.pcap 2>recording-cable & cable=$!
on 2 sh -c "echo \$\$ >/run/tcpdump.pid; exec $record -i any -w inside.pcap" 2>recording-inside & inside=$!
eventually 'grep listening recording-cable && grep listening recording-inside'
visit
on 3 bash -c 'echo a-message-in-the-clear >/dev/udp/10.7.0.2/9'
eventually 'grep a-message-in-the-clear cable.pcap && grep card-of-a-customer inside.pcap'
kill $cable; on 2 sh -c 'kill $(cat /run/tcpdump.pid)'; wait $cable $inside
echo "cards on the cable: $(grep -ac card-of-a-customer cable.pcap)"
for peer in 1 3; do echo "packets in the tunnel to m$peer: $(tcpdump -nr cable.pcap udp port 5054 and host 10.7.0.$peer 2>/dev/null | wc -l)"; done
`

// shopOutages stops all daemons and plugins, and then the machines themselves.
const shopOutages = `
instances() { for job in redis db web; do as shop-dev job status $job -o json | jq -er '.instances[].id'; done | sort; }
start_all() { launch 2 join; launch 3 join; serve 1 init; as admin wait --agents 3 --timeout 2m; }
tunnels() { for n in 1 2 3; do on $n ip -o link | grep ': mzw'; done; }
before=$(instances; tunnels)
on 2 sh -c 'kill -KILL $(pgrep ^isolator-clus)'
visit
crash 1; crash 2; signal 3 TERM
for n in 1 2 3; do eventually "lacks '^[RSD] (isolator-clus|hook-cluster|mezzod)' on $n ps -e -o s=,comm="; done
visit
echo the containers talk without daemons
start_all
visit
eventually '[ "$(instances; tunnels)" = "$before" ]'
is closed other-dev container2 $db_address

for n in 1 2 3; do power_off $n; done
for n in 1 2 3; do power_on $n; done
start_all
eventually 'webs=$(forwarded web); visit'
eventually 'is open other-dev container2 redis.shop.mezzo:6379'
is closed other-dev container2 db.shop.mezzo:5432 $(inner db):5432
eventually 'as admin status'
echo the containers talk after a reboot
`

// On three machines, web servers reach Redis and PostgreSQL by name and port. Another team can't reach them, and an eavesdropper
// can't read the traffic. The network works while all daemons are down, and comes back after a reboot.
func TestShopOnThreeMachines(t *testing.T) {
	shared := t.TempDir()
	saveServers(t, shared)
	lan.RunMachines(t, shared, "cluster 3; teams shop other; allow other host"+shopJobs+shopIsolation+shopCapture+shopOutages,
		`^\+PONG`, `^cards on the cable: 0$`, `tunnel to m1: [1-9]\d+$`, `tunnel to m3: [1-9]\d+$`, `talk without daemons$`, `talk after a reboot$`)
}
