//go:build linux

package network

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// namesPrelude gives a script's machine its own /etc and DNS server, and has functions that look up names in tasks.
const namesPrelude = `
mkdir /run/etc /run/etc-work
mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc-work /etc
rm -f /etc/resolv.conf /etc/nsswitch.conf
printf 'nameserver 192.0.2.53\nsearch corp.test\n' | tee usual >/etc/resolv.conf
echo 'hosts: files resolve [!UNAVAIL=return] dns' >/etc/nsswitch.conf
ip address add 192.0.2.53/32 dev lo
dnsmasq --keep-in-foreground --conf-file=/dev/null --pid-file= --user=root --no-resolv --no-hosts --bind-interfaces --listen-address=192.0.2.53 --local=/#/ \
	--host-record=www.example.test,198.51.100.1 --host-record=mail.corp.test,198.51.100.2 --host-record=printer,198.51.100.3 \
	--txt-record=long.test$(printf ',%0200d' 1 2 3 4 5 6 7 8) --server=/broken.corp.test/127.0.0.99#1 &
pid=$!
await 'getent hosts printer >/dev/null'

# service NAME SETTINGS prints a job whose process can be found by its name.
service() {
	printf 'job "%s" {\n task {\n command = "exec busybox nc -l -p 0 -e %s"\n mem = 64\n cpus = 0.01\n %s\n }\n' "$1" "$1" "$2"
	printf ' update {\n healthy_for = "0s"\n drain = "0s"\n }\n}\n'
}
process() { pgrep -fx "busybox nc -l -p 0 -e $1"; }
inside() { await "process $1 >/dev/null"; nsenter -t "$(process $1)" --mount --net --root "${@:2}"; }
# forge NAME TICKET FLAGS... runs a task with a made-up ticket, which a job can't have.
forge() { mezzo run --quiet --env "MEZZO_DNS=$2" "${@:3}" -- busybox nc -l -p 0 -e $1 &>>log-forged & await "process $1 >/dev/null"; }
# long TASK FLAGS... runs a job whose SRV records don't fit into a packet, and asks for them while large datagrams get lost.
long() {
	service many 'port "http" {}' | sed 's/^ task {/count = 40\n&/; s/mem = 64/mem = 16/; s/nc -l -p 0 -e many/httpd -f -p $PORT/' | mezzo job run "${@:2}" -
	iptables -A OUTPUT -p udp --sport 5055 -m length --length 1400:65535 -j DROP
	await "inside $1 dig +short +noedns _http._tcp.many.default.mezzo SRV | grep -c ip- | grep -qx 40"
}
# address TASK NAME asks glibc, or musl in a task with an image.
address() {
	if [[ $1 = *musl ]]; then inside $1 /mnt/mesos/sandbox/lookup $2; else inside $1 getent hosts $2 | cut -d ' ' -f 1; fi
}
# expect TASK NAME PATTERN asks again if it gets no address, because queries time out on a busy machine.
expect() {
	for _ in {1..20}; do got=$(address $1 $2) || true; [[ -z $got && -n $3 ]] || break; done
	[[ $got = $3 ]] || { echo "in $1, $2 is '$got', want '$3'"; exit 1; }
}
`

// Tasks of `mezzo local` resolve jobs and other names, whichever processes die.
func TestNamesOfJobs(t *testing.T) {
	images := t.TempDir()
	lan.SaveImage(t, images)
	source := filepath.Join(cluster.Suite.Root, "test", "network", "testdata", "lookup.c")
	lan.RunLocal(t, nil, fmt.Sprintf("musl-gcc -static -o lookup %q; images=%q", source, images)+namesPrelude+`
		mezzo local --print-config | sed "s|^agent {|&\n images { registry = \"$images\" }|" >mine.hcl
		cluster() { mezzo local mine.hcl 2>>log & pid=$!; mezzo wait --process $pid; }
		scheduler() { mezzo job scheduler --data /var/lib/jobs 2>>log-jobs & jobs=$!; await 'mezzo job status &>/dev/null'; }
		cluster
		scheduler
		bridge='networks = ["bridge"]' musl=$'image = "box"\n fetch "/run/tmp/lookup" {\n executable = true\n }'
		{
			service host; service host-musl "$musl"; service bridge "$bridge"; service bridge-musl "$musl"$'\n'"$bridge"
			service mail; service printer; service broken
			service own "$musl"$'\n files = { "/etc/resolv.conf" = "nameserver 192.0.2.54" }'
			service without 'env = { MEZZO_DNS = "" }'
		} | mezzo job run -
		cat >first.hcl <<-'END'
		job "first" {
		  type = "batch"
		  task {
		    networks = ["bridge"]
		    command  = <<-EOF
		      until getent hosts $${MESOS_TASK_ID##*.}.first.default.mezzo >got; do :; done
		      grep -w $(hostname -i) got && [ "$${MEZZO_DNS-unset}" = unset ]
		    EOF
		  }
		}
		END
		mezzo job run first.hcl
		curl -fsS -o /dev/null -H 'Content-Type: application/json' 127.0.0.1:5055/v2/pods -d '{"id": "/pod", "networks": [{"mode": "container/bridge"}], "containers":
			[{"name": "a", "resources": {"cpus": 0.01, "mem": 64}, "exec": {"command": {"shell": "exec busybox nc -l -p 0 -e pod"}}}]}'

		tasks='host host-musl bridge bridge-musl pod'
		outside() { for task in $tasks; do expect $task www.example.test 198.51.100.1; expect $task mail 198.51.100.2; expect $task printer 198.51.100.3; done; }
		bridged=$(inside bridge ip -br -4 address show eth0 | grep -o '10\.44\.[0-9.]*')
		of_jobs() {
			for task in $tasks; do
				expect $task bridge $bridged
				expect $task bridge.default.mezzo $bridged
				if [[ $task = host* ]]; then expect $task host 127.0.0.1; else expect $task host 10.44.0.1; fi
			done
		}
		outside
		of_jobs
		expect host missing ''
		expect bridge-musl missing.default.mezzo ''
		expect host mail.default.mezzo 127.0.0.1
		expect host-musl broken. '' # its servers can't say whether broken.corp.test exists
		await 'inside bridge dig +short +noedns long.test TXT | grep -q 0008' # it needs TCP
		inside host cat /etc/nsswitch.conf
		inside own /bin/busybox cat /etc/resolv.conf; echo
		inside without cmp /etc/resolv.conf /run/tmp/usual
		await 'dig -p 5055 @127.0.0.1 host.default.mezzo | grep status'

		echo the machine replaces its files
		names_return() { for task in host bridge pod; do await "address $task bridge | grep -q ."; await "inside $task grep -q 'dns dns' /etc/nsswitch.conf"; done; }
		replace() { cp $1 $1.new; mv $1.new $1; }
		replace /etc/resolv.conf; replace /etc/nsswitch.conf
		names_return
		cp usual /etc/stub.conf; ln -sf stub.conf /etc/resolv.conf # as with systemd-resolved
		names_return
		replace /etc/stub.conf
		names_return
		[[ $(grep -c ' /etc/stub.conf ro,' /proc/$(process host)/mountinfo) = 1 ]]

		echo the forwarder dies
		kill -KILL $(pgrep -x mezzo-dns)
		for task in $tasks; do await "address $task printer | grep -q ."; done
		of_jobs

		echo the cluster dies
		kill -KILL $pid $(pgrep -x isolator-linux)
		pid=$jobs
		of_jobs

		echo the scheduler dies, and another server takes its port
		kill -KILL $jobs
		wait $jobs || true
		outside
		dnsmasq --keep-in-foreground --conf-file=/dev/null --pid-file= --user=root --no-resolv --bind-interfaces --listen-address=127.0.0.1 -p 5055 \
			--address=/mezzo/203.0.113.1 & pid=$!
		await 'dig +short +tries=1 -p 5055 @127.0.0.1 host.default.mezzo | grep -q 203'
		expect host host.default.mezzo ''
		kill $pid
		wait $pid

		echo all return, and the first forwarder dies
		first=$(pgrep -x mezzo-dns)
		cluster
		scheduler
		kill -KILL $first
		for task in $tasks; do await "address $task bridge | grep -q ."; done
		of_jobs
		cmp /etc/resolv.conf usual
		kill $jobs
		stop`,
		`^hosts: files dns dns$`, `^nameserver 192.0.2.54$`, `status: REFUSED`, `first: run 1 succeeded`)
}

// Tasks of runc and crun resolve jobs and other names, also after the plugin and its forwarder have died.
func TestNamesInOtherRuntimes(t *testing.T) {
	images := t.TempDir()
	lan.SaveImage(t, images)
	source := filepath.Join(cluster.Suite.Root, "test", "network", "testdata", "lookup.c")
	plugin := filepath.Join(cluster.Suite.Bin, "isolator-oci")
	lan.RunLocal(t, nil, fmt.Sprintf("musl-gcc -static -o lookup %q; images=%q; cp %q /run/bin", source, images, plugin)+namesPrelude+`
		mezzo local --print-config | sed "s|^agent {|&\n images { registry = \"$images\" }|" >mine.hcl
		cat >>mine.hcl <<-END
		plugin "isolator" "oci" {
		  config {
		    runtime "runc" { path = "$(command -v runc)" }
		    runtime "crun" { path = "$(command -v crun)" }
		  }
		}
		END
		mezzo plugin lock mine.hcl
		mezzo local mine.hcl 2>>log & pid=$!
		mezzo wait --process $pid
		mezzo job scheduler --data /var/lib/jobs 2>>log-jobs & jobs=$!
		await 'mezzo job status &>/dev/null'
		runc=$'labels = { runtime = "runc" }\n' crun=$'labels = { runtime = "crun" }\n'
		bridge=$'networks = ["bridge"]\n' musl=$'image = "box"\n fetch "/run/tmp/lookup" {\n executable = true\n }'
		{ service host "$runc"; service host-musl "$crun$musl"; service bridge "$crun$bridge"; service bridge-musl "$runc$bridge$musl"; } | mezzo job run -
		bridged=$(inside bridge ip -br -4 address show eth0 | grep -o '10\.44\.[0-9.]*')
		names() {
			for task in host host-musl bridge bridge-musl; do
				await "address $task printer | grep -q 198.51.100.3"
				expect $task bridge $bridged
				expect $task bridge.default.mezzo $bridged
				[[ -e /proc/$(process $task)/root/.mezzo-first ]] # only isolator-oci mounts that
				lacks MEZZO_DNS tr '\0' '\n' </proc/$(process $task)/environ
			done
		}
		names
		expect host missing.default.mezzo ''
		echo the forwarder and the plugin die
		kill -KILL $(pgrep -x mezzo-dns) $(pgrep -P $pid -x isolator-oci)
		names
		cmp /etc/resolv.conf usual
		kill $jobs
		stop`)
}

// If an agent offers port 53, it leaves that port free for a DNS server. Tasks with their own network can still resolve job names.
func TestNamesBesideADNSServer(t *testing.T) {
	lan.RunLocal(t, nil, namesPrelude+`
		kill $pid
		wait $pid
		mezzo local --print-config | sed 's|^agent {|&\n resources = "ports:[53-53,31000-32000]"|' >mine.hcl
		mezzo local mine.hcl 2>>log & pid=$!
		mezzo wait --process $pid
		mezzo job scheduler --data /var/lib/jobs 2>>log-jobs & jobs=$!
		await 'mezzo job status &>/dev/null'
		{ service host; service bridge 'networks = ["bridge"]'; } | mezzo job run -
		expect bridge host.default.mezzo 10.44.0.1
		inside host cmp /etc/resolv.conf /run/tmp/usual
		forge forged 'default.mezzo GUESS 127.0.0.1:5055'
		inside forged cmp /etc/resolv.conf /run/tmp/usual
		service holder $'port "dns" {\n static = 53\n }' | mezzo job run --detach -
		await 'process holder >/dev/null'
		service later | mezzo job run - # its offer lacks the port
		inside later cmp /etc/resolv.conf /run/tmp/usual
		dnsmasq --keep-in-foreground --conf-file=/dev/null --pid-file= --user=root --no-resolv --address=/printer/198.51.100.4 & server=$!
		await 'address later printer | grep -q 198.51.100.4'
		kill $server $jobs
		stop`)
}

// Job names resolve even while nscd is running, although nscd itself would query the machine's DNS servers. The test also
// covers long DNS answers, which need TCP. Here the scheduler serves its API and DNS on the same TCP port.
func TestNamesWithNscdAndLongAnswers(t *testing.T) {
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	lan.RunLocal(t, nil, fmt.Sprintf("nscd=%q", filepath.Join(cache, "mezzo-test", "nscd", "usr", "sbin", "nscd"))+namesPrelude+`
		printf 'enable-cache %s yes\npersistent %s no\n' hosts hosts passwd passwd >/etc/nscd.conf
		mkdir /run/nscd
		start_nscd() { $nscd --foreground & cache=$!; await '$nscd --statistics &>/dev/null'; }
		start_nscd
		mezzo local 2>>log & pid=$!
		mezzo wait --process $pid
		await 'mezzo job status &>/dev/null'
		service host | mezzo job run -
		expect host host.default.mezzo 127.0.0.1
		kill $cache
		wait $cache || true
		start_nscd
		expect host host.default.mezzo 127.0.0.1
		expect host printer 198.51.100.3
		inside host id -un nobody
		long host
		kill $cache
		stop`, `^nobody$`)
}

// With the scheduler's shipped configuration, tasks on another machine can resolve job names, even on a network without a default route.
// Unless a team sets dns = true, only its own tasks can resolve its names.
func TestNamesAcrossMachines(t *testing.T) {
	lan.RunLocal(t, nil, fmt.Sprintf("configs=%q", filepath.Join(cluster.Suite.Root, "configs"))+namesPrelude+`
		ip netns add other
		ip link add here type veth peer there netns other
		ip address add 10.9.0.1/24 dev here
		ip link set here up
		ip -n other -batch - <<-END
		link set lo up
		address add 10.9.0.2/24 dev there
		link set there up
		route add default via 10.9.0.1
		END
		mkdir networks
		echo '{"cniVersion": "1.0.0", "name": "closed", "type": "bridge", "ipam": {"type": "host-local", "subnet": "10.8.0.0/24"}}' >networks/closed.conf
		cat >master.hcl <<-END
		master {
		  listen   = "0.0.0.0:5050"
		  advertise = "10.9.0.1:5050"
		  agent_listen = "10.9.0.1:5052"
		  insecure = true
		  data_dir = "/var/lib/master"
		  plugin_dir = "/run/bin"
		}
		plugin "allocator" "drf" {}
		END
		cat >agent.hcl <<-END
		agent {
		  listen   = "10.9.0.2:5051"
		  masters  = ["10.9.0.1:5050"]
		  insecure = true
		  work_dir = "/var/lib/agent"
		  plugin_dir = "/run/bin"
		}
		plugin "isolator" "cni" {
		  config { config_dir = "/run/tmp/networks" }
		}
		END
		{ cat "$configs/jobs.hcl"; echo 'team "hidden" {}'; } >jobs.hcl
		mezzo plugin lock master.hcl; mezzo plugin lock agent.hcl
		mezzo master master.hcl 2>log-master & pid=$!
		nsenter --net=/run/netns/other mezzo agent agent.hcl 2>log-agent &
		mezzo job scheduler jobs.hcl 2>log-jobs &
		mezzo wait --process $!
		await 'mezzo job status &>/dev/null'
		closed='networks = ["closed"]'
		{ service host; service closed "$closed"; } | mezzo job run --team default -
		{ service secret "$closed"; service exposed 'env = { MEZZO_DNS = "hidden.mezzo GUESS 10.9.0.1:5055" }'; service plain; } | mezzo job run --team hidden -
		forge forged 'hidden.mezzo GUESS 10.9.0.1:5055' --network closed

		expect host host 10.9.0.2
		expect host closed.default.mezzo '10.8.0.*'
		expect host www.example.test 198.51.100.1
		expect closed host.default.mezzo 10.9.0.2
		expect closed www.example.test ''
		expect secret secret.hidden.mezzo '10.8.0.*'
		expect secret secret '10.8.0.*'
		expect secret host.default.mezzo 10.9.0.2
		for task in host closed forged exposed plain; do expect $task secret.hidden.mezzo ''; done
		for task in exposed plain; do inside $task cmp /etc/resolv.conf /run/tmp/usual; done

		echo the agent sends nothing to other addresses that a task names
		iptables -A INPUT -p udp -d 192.0.2.53 --dport 5055
		iptables -A INPUT -p udp --dport 5054
		forge sly 'hidden.mezzo GUESS 192.0.2.53:5055 10.9.0.1:5054' --network closed
		expect sly secret.hidden.mezzo ''
		inside sly grep -c '^nameserver 127' /etc/resolv.conf
		echo "packets: $(iptables-save -c | grep -c '^\[0:0\] -A INPUT') rules have none"
		long closed --team default`,
		`packets: 2 rules have none`)
}
