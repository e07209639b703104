//go:build linux

package lan

import (
	"fmt"
	"testing"
)

// SetupPrelude is a script prelude for tests of `mezzo cluster`. `boot N` makes the machine mN at 10.7.0.N, with its own network,
// processes, host name, /run, /var/lib and home. All machines see the script's folder. A machine keeps its /var/lib when it boots again.
const SetupPrelude = `
export no_proxy='*'
unset MEZZO_CONFIG_DIR XDG_CONFIG_HOME SUDO_USER
dir=/var/lib/machine
ip link add lan up type bridge
boot() {
	rm -f up$1
	mkdir -p -m 755 disk$1
	unshare --net --mount --uts --pid --fork --mount-proc bash -ec "
		mount --rbind /run /mnt
		mount -t tmpfs -o mode=755 tmpfs /run
		mount --bind /mnt/tmp/disk$1 /var/lib
		mkdir -p -m 700 /var/lib/home
		echo m$1 >/proc/sys/kernel/hostname
		cat /proc/sys/kernel/random/uuid >/run/boot_id
		mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
		touch /mnt/tmp/up$1
		sleep infinity & wait" &
	until [ -e up$1 ]; do sleep 0.05; done
	first[$1]=$(pgrep -P $!)
	ip link add to$1 master lan up type veth peer eth0 netns ${first[$1]}
	printf 'link set lo up\naddress add 10.7.0.%s/24 dev eth0\nlink set eth0 up\n' $1 | on $1 ip -batch -
}
on() {
	nsenter --target ${first[$1]} --net --mount --uts --pid env -C /mnt/tmp HOME=/var/lib/home TMPDIR=/mnt/tmp PATH=/mnt/bin:$PATH "${@:2}"
}
# launch N ARGUMENTS runs init or join in the background, and serve also waits for its report, which goes to the file outN.
launch() {
	: >out$1
	on $1 sh -c 'echo $$ >/run/command.pid; exec "$@"' sh mezzo cluster "${@:2}" --dir $dir --foreground >out$1 2>>log$1 </dev/null &
	command[$1]=$!
}
serve() { launch "$@"; until [ -s out$1 ]; do kill -0 ${command[$1]}; sleep 0.1; done; cat out$1; }
signal() { on $1 sh -c "kill -$2 \$(cat /run/command.pid)"; wait ${command[$1]} || [ $2 = KILL ]; }
# crash N kills the command and its daemons. Tasks survive.
crash() { signal $1 KILL; while on $1 pgrep -r R,S,D -x 'mezzo(d|-jobs)' >/dev/null; do sleep 0.05; done; }
eventually() {
	for ((end = SECONDS + 120; SECONDS < end; )); do eval "$1" >attempt 2>&1 && return; sleep 0.3; done
	echo "never: $1"; cat attempt; return 1
}
reset() { for n; do on $n mezzo cluster leave --dir $dir --force --yes >/dev/null; done; }
# A script can redefine explain, to print more after a failure. It runs while the cluster is still up.
explain() { :; }
trap 'status=$?; set +e
	[ $status = 0 ] || { explain; tail -n 20 log*; for n in ${!first[@]}; do on $n sh -c "tail -n 5 $dir/logs/*"; done; }
	reset ${!first[@]}; exit $status' EXIT
`

// teamsPrelude extends SetupPrelude with helpers for tests that just need a working cluster. The script acts as a client outside
// the cluster, at 10.7.0.254, which is also the machines' default gateway. The machines' DNS server, 10.7.0.253, resolves no names.
const teamsPrelude = `
ip address add 10.7.0.254/24 dev lan
ip address add 10.7.0.253/24 dev lan
dnsmasq --conf-file=/dev/null --pid-file --user=root --no-resolv --no-hosts --address='/#/' --bind-interfaces --listen-address=10.7.0.253
echo 'nameserver 10.7.0.253' >resolv.conf
mount --bind resolv.conf /etc/resolv.conf
power_on() { boot $1; on $1 ip route add default via 10.7.0.254; }
# power_off N ends all processes of a machine at once, and with them its interfaces and firewall rules.
power_off() { ip link del to$1; kill -KILL ${first[$1]}; wait ${command[$1]} || true; unset first[$1]; }

# cluster N FLAGS sets up N machines. m1 is the master, and gets the flags. The others get $JOIN_FLAGS.
# The agents find their images in the folder shared.
cluster() {
	local n
	for n in $(seq $1); do power_on $n; done
	serve 1 init "${@:2}" >/dev/null
	for n in $(seq 2 $1); do launch $n join $(sed -n 's/^  mezzo cluster join //p' out1) $JOIN_FLAGS; done
	for n in $(seq $1); do
		until [ -s out$n ]; do kill -0 ${command[$n]}; sleep 0.1; done
		on $n sed -i '/^agent {/a images { registry = "/mnt/tmp/shared" }' $dir/agent.hcl
	done
	on 1 cat $dir/tls/ca.pem >ca.pem
	on 1 cat $dir/admin-secret >admin
	restart agent $(seq $1)
	as admin wait --agents $1 --timeout 2m >/dev/null
}

# restart DAEMON N... kills the master, agent or jobs of machines, and waits until it serves again.
restart() {
	local n old
	local -A port=([master]=5050 [agent]=5051 [jobs]=5055)
	for n in "${@:2}"; do old[$n]=$(on $n cat $dir/$1.pid); on $n kill -KILL ${old[$n]}; done
	for n in "${@:2}"; do eventually "on $n grep -vx ${old[$n]} $dir/$1.pid && curl -fsk https://10.7.0.$n:${port[$1]}/health"; done
}

# teams NAME... creates teams. Each has one member, NAME-dev.
teams() {
	local name
	for name; do echo "team \"$name\" { members = [\"$name-dev\"] }"; done >teams.hcl
	as admin team apply --yes teams.hcl >/dev/null
	for name; do as admin user add $name-dev >$name-dev; done
	for name; do eventually "as $name-dev job status"; done
}

# allow NAME NETWORK... lets one of those teams use more networks than cluster.
allow() {
	printf 'team "%s" {\nmembers = ["%s-dev"]\nnetworks = ["cluster"%s]\n}\n' $1 $1 "$(printf ', "%s"' "${@:2}")" |
		as admin team apply --yes - >/dev/null
}

# own_user NAME makes the tasks of one of those teams run as the user daemon, which can write to the machines' files.
own_user() {
	printf 'team "%s" {\nmembers = ["%s-dev"]\nusers = ["daemon"]\n}\n' $1 $1 | as admin team apply --yes - >/dev/null
	printf 'job "who" {\ntype = "batch"\ntask { command = "[ $(id -un) = daemon ]" }\n}\n' >who.hcl
	eventually "as $1-dev job run who.hcl"
	as $1-dev job stop --purge who >/dev/null
}

# only_mezzo makes the folder of a member's laptop, which has no other program of Mezzo, and sets member_path to a PATH with it.
only_mezzo() {
	install -D "$(command -v mezzo)" laptop-bin/mezzo
	member_path=$PWD/laptop-bin:/mnt/tmp/laptop-bin:/usr/sbin:/usr/bin:/sbin:/bin # the same folder, outside and inside the machines
}

# as USER ARGUMENTS runs mezzo as admin or as a team's member.
as() { MEZZO_MASTER=10.7.0.1:5050 MEZZO_CA_FILE=ca.pem MEZZO_PRINCIPAL=$1 MEZZO_SECRET_FILE=$1 mezzo "${@:2}"; }
`

// AskingPrelude defines shell functions that describe and query test jobs. Each job serves its own name over HTTP, on port 8080.
const AskingPrelude = `
teams shop
# site NAME MACHINE TASK_SETTINGS
site() {
	cat <<-END
	job "$1" {
	  constraint "hostname" { is = "m$2" }
	  update { healthy_for = "0s" }
	  task {
	    command = "echo $1 >index.html; exec busybox httpd -f -p 8080"
	    mem     = 32
	    $3
	  }
	}
	END
}
# get JOB HOST prints what a job's instance gets from a host, or why it doesn't.
get() { as shop-dev exec $1 -- busybox timeout 10 busybox wget -qO- http://$2:8080/ 2>&1 || true; }
`

// RunMachines runs a script with teamsPrelude, and checks that its output matches the patterns. The shared folder is mounted at
// ./shared for the script, and at /mnt/tmp/shared on each machine. RunMachines adds a busybox image named "box" to that folder.
func RunMachines(t testing.TB, shared, script string, want ...string) string {
	t.Helper()
	SaveImage(t, shared)
	mount := fmt.Sprintf("mkdir shared; mount --bind %q shared; chmod -R a+rX shared\n", shared)
	return RunLocal(t, nil, mount+SetupPrelude+teamsPrelude+script, want...)
}
