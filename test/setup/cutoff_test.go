//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// machinesPrelude starts a master and a job scheduler at 10.9.0.1, with default timeouts. `machine N` starts an agent
// at 10.9.0.N. The agent has a join token, and listens on loopback.
const machinesPrelude = `
ip link add lan up type bridge
ip address add 10.9.0.1/24 dev lan
(umask 077; mezzo tls init --dir tls --host master,10.9.0.1; head -c 32 /dev/urandom | base64 >join.key)
cat >master.hcl <<END
master {
  listen        = "10.9.0.1:5050"
  agent_listen  = "10.9.0.1:5052"
  data_dir      = "/var/lib/master"
  join_key_file = "/run/tmp/join.key"
  insecure      = true
  tls {
    cert_file = "/run/tmp/tls/master/cert.pem"
    key_file  = "/run/tmp/tls/master/key.pem"
    ca_file   = "/run/tmp/tls/ca.pem"
  }
}
plugin "allocator" "drf" {}
END
cat >jobs.hcl <<END
data_dir = "/var/lib/jobs"
masters  = ["10.9.0.1:5050"]
ca_file  = "/run/tmp/tls/ca.pem"
team "default" { user = "root" }
END
export MEZZO_MASTER=10.9.0.1:5050 MEZZO_SCHEDULER=127.0.0.1:5055 no_proxy='*'
master() { MEZZO_CA_FILE=tls/ca.pem mezzo "$@"; }
mezzo plugin lock master.hcl
(umask 077; mezzo tls token master.hcl >token)
mezzo master master.hcl 2>log-master & pid=$!
mezzo job scheduler jobs.hcl 2>log-jobs &
agent() { nsenter --net=/run/netns/m$1 mezzo agent agent$1.hcl 2>>log-agent$1 & agents[$1]=$!; }
machine() {
	ip netns add m$1
	ip link add to$1 master lan up type veth peer eth0 netns m$1
	printf 'link set lo up\naddress add 10.9.0.%s/24 dev eth0\nlink set eth0 up\n' $1 | ip -n m$1 -batch -
	cat >agent$1.hcl <<-END
	agent {
	  masters         = ["10.9.0.1:5050"]
	  hostname        = "m$1"
	  work_dir        = "/var/lib/agent$1"
	  join_token_file = "/run/tmp/token"
	  resources       = "cpus:2;mem:1024;disk:1000;ports:[31000-32000]"
	}
	plugin "volume" "local" {}
	END
	mezzo plugin lock agent$1.hcl
	agent $1
}
# web COUNT SETTINGS runs a service that answers with the lines of data/starts. It adds one whenever it starts.
web() {
	mezzo job run - <<-END
	job "web" {
	  count = $1
	  task {
	    command = "mkdir -p data; echo start >>data/starts; exec busybox httpd -f -p \$PORT0 -h data"
	    cpus    = 0.1
	    port "http" {}
	    $2
	  }
	}
	END
}
endpoints() { curl -fsS 127.0.0.1:5055/v1/endpoints/web | grep -o '10\.9\.0\.[0-9]*' | sort | xargs; }
starts() { curl -fsS -m 2 "$(mezzo job status web | grep -om1 '10\.9\.0\.[0-9]*:[0-9]*')/starts" | wc -l; }
`

// With the default settings, a service is back at full strength within 90 seconds after a machine is cut off.
func TestCutOffMachine(t *testing.T) {
	t.Parallel()
	lan.RunLocal(t, nil, machinesPrelude+`
		machine 2; machine 3
		master wait --agents 2 --timeout 2m
		await 'mezzo job status &>/dev/null'
		web 2
		[[ $(endpoints) = '10.9.0.2 10.9.0.3' ]]
		ip link set to3 nomaster
		SECONDS=0
		until [[ $(endpoints) = '10.9.0.2 10.9.0.2' ]] || ((SECONDS > 90)); do sleep 0.5; done
		echo "full strength after $SECONDS s"
		((SECONDS >= 55 && SECONDS <= 90))
	`)
}

// An agent keeps its ID, its task and its volume when its address changes, and clients are sent to the new address.
func TestMachineWithNewAddress(t *testing.T) {
	t.Parallel()
	lan.RunLocal(t, nil, machinesPrelude+`
		move() { ip -n m2 address flush dev eth0; ip -n m2 address add $1/24 dev eth0; }
		ids() { sed -n 's/.*msg="agent \(re\)\?registered".* agent=\([^ ]*\).*/\2/p' log-master | sort -u | wc -l; }
		machine 2
		master wait --timeout 2m
		await 'mezzo job status &>/dev/null'
		web 1 'volume "data" { name = "d" }'
		[[ $(endpoints) = 10.9.0.2 && $(starts) = 1 ]]

		echo the address changes while the agent runs
		move 10.9.0.7
		await '[[ $(endpoints) = 10.9.0.7 ]]'
		await 'lacks 10[.]9[.]0[.]2 mezzo job status web' # until the scheduler's own check passes again
		[[ $(starts) = 1 ]]

		echo the machine reboots
		kill -KILL ${agents[2]}; wait ${agents[2]} || true
		kill -KILL $(pgrep -f '^busybox httpd')
		move 10.9.0.8
		cat /proc/sys/kernel/random/uuid >boot
		mount --bind boot /proc/sys/kernel/random/boot_id
		agent 2
		await '[[ $(endpoints) = 10.9.0.8 && $(starts) = 2 ]]'
		[[ $(ids) = 1 ]]
	`)
}
