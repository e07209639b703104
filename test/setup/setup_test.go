//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// One command creates a secure cluster whose administrator can run tasks and jobs. Running the command again restarts the
// same cluster, with the same tasks.
func TestClusterInit(t *testing.T) {
	t.Parallel()
	lan.RunLocal(t, nil, lan.SetupPrelude+`
		boot 1
		serve 1 init --attribute rack=r7
		on 1 mezzo run --user nobody --volume data:data -- 'echo I am $(id -un) | tee data/note'
		echo 'job "clock" {
		  task { command = "sleep 1000" }
		}' | on 1 mezzo job run -
		task=$(on 1 pgrep -x sleep --newest)
		refused 'requires authentication' on 1 env HOME=/nowhere mezzo ps --master 10.7.0.1:5050 --ca-file $dir/tls/ca.pem
		on 1 mezzo agents -o json | grep -c r7
		for file in master agent jobs; do on 1 mezzo config validate $dir/$file.hcl; done
		on 1 stat -c '%n %a' $dir/cluster.key $dir/admin-secret
		on 1 mezzo cluster init --dir $dir --foreground -o json
		refused 'only master' on 1 mezzo cluster leave --dir $dir --yes

		signal 1 INT
		on 1 sh -c "echo '# edited' >>$dir/agent.hcl"
		serve 1 init
		on 1 grep edited $dir/agent.hcl
		eventually 'on 1 mezzo ps | grep "clock.*RUNNING"'
		on 1 kill -0 $task

		on 1 mezzo cluster leave --dir $dir --force --yes
		wait ${command[1]}
		refused 'No such process' on 1 kill -0 $task
		on 1 sh -c "grep -rl 'I am nobody' $dir/old-*/agent/plugins"
		cat log1`,
		`^Using the address 10\.7\.0\.1, of the interface eth0`, `^  mezzo cluster join mezzo-agent\.\S+$`,
		`^  mezzo login 10\.7\.0\.1:5050 --fingerprint sha256:`, `^I am nobody$`, `cluster.key 600\n.*admin-secret 600`, `"changed": false`,
		`daemons are running again`, `It has these local volumes: data`, `/old-.*/volumes/data`)
}

// A few commands set up five machines: three masters, two more agents, and two teams with one service each. Only one file
// is needed besides the jobs. A removed user stays locked out after a failover. Both dead and live masters can be removed,
// and both Raft groups shrink.
func TestFiveMachines(t *testing.T) {
	lan.RunLocal(t, nil, lan.SetupPrelude+`
		for n in 1 2 3 4 5; do boot $n; done
		cat >teams.hcl <<-END
		team "web" { members = ["alice"] }
		team "data" { members = ["bob"] }
		END
		cat >service.hcl <<-'END'
		job "site" {
		  count = 2
		  task {
		    command = "echo hello >index.html; exec busybox httpd -f -p $PORT0"
		    cpus    = 0.1
		    port "http" {}
		    health { path = "/" }
		  }
		}
		END
		typed() { echo "$*" >>typed; "$@"; }

		typed serve 1 init --address 10.7.0.1
		token=$(sed -n 's/^  mezzo cluster join //p' out1)
		login=$(grep '^  mezzo login' out1)
		for n in 2 3; do
			single=$(typed on 1 mezzo cluster token --master)
			typed serve $n join $single --address 10.7.0.$n
		done
		for n in 4 5; do typed serve $n join $token; done
		typed on 1 mezzo team apply --yes teams.hcl
		typed on 1 mezzo user add alice >alice
		typed on 1 mezzo user add bob >bob
		typed on 4 $login --principal alice --secret-file alice
		typed on 5 $login --principal bob --secret-file bob
		typed on 4 mezzo job run service.hcl
		typed on 5 mezzo job run service.hcl
		echo "$(wc -l <typed) commands"
		(($(wc -l <typed) <= 16))

		on 1 cat $dir/tls/ca.pem >ca.pem
		on 1 cat $dir/admin-secret >admin
		masters=10.7.0.1:5050,10.7.0.2:5050,10.7.0.3:5050
		as() { on 5 env MEZZO_MASTER=$masters MEZZO_CA_FILE=ca.pem MEZZO_PRINCIPAL=$1 MEZZO_SECRET_FILE=$1 mezzo "${@:2}"; }
		# status USER ADDRESS/PATH prints the HTTP status.
		status() { on 5 curl -s -o /dev/null -w '%{http_code}' -m 20 --location-trusted --cacert ca.pem -u "$1:$(cat $1)" https://$2; }
		groups() {
			[ $(as admin master list | grep -cE 'leader|follower') = $1 ] && as admin master list | grep "^$1 of $1 healthy" &&
				[ $(as admin job scheduler members -o json | grep -c '"role"') = $1 ] &&
				[ $(as admin job scheduler members -o json | grep -cE '"role": "(leader|follower)"') = $1 ]
		}
		groups 3
		as admin wait --agents 5 --timeout 5s
		for n in 4 5; do
			address=$(on $n mezzo job status site | grep -om1 '10\.7\.0\.[0-9]*:[0-9]*')
			on $n curl -fsS $address
			if on $n grep -rlF -e "${token##*.}" $dir; then false; fi
			on $n test ! -e $dir/cluster.key
		done
		[ $(as admin ps | grep -c 'site.*RUNNING') = 4 ]
		on 5 mezzo job run - <<-END
		job "lookup" {
		  type = "batch"
		  task { command = "getent hosts site.web.mezzo | grep ^10" }
		}
		END
		refused 'web' on 5 mezzo job status --team web site
		eventually 'as admin status'

		echo a user is removed, and the leader dies
		for n in 1 2 3; do [ $(status alice 10.7.0.$n:5050/state) = 200 ]; [ $(status alice 10.7.0.$n:5055/v1/jobs) = 200 ]; done
		dead=$(as admin master list | sed -n 's/^m\([123]\) .* leader .*/\1/p')
		rest=($(printf '%s\n' 1 2 3 | grep -v $dead))
		as admin user remove alice
		crash $dead
		for n in ${rest[@]}; do
			for place in 5050/state 5055/v1/jobs; do
				eventually "[ \$(status bob 10.7.0.$n:$place) = 200 ]"
				[ $(status alice 10.7.0.$n:$place) = 401 ]
			done
		done
		refused 'alice' on 4 mezzo ps
		refused 'wrong principal or secret' on 4 mezzo job status
		on 5 mezzo job status site

		echo the old leader returns, without a token
		serve $dead join
		eventually 'groups 3'
		[ $(status alice 10.7.0.$dead:5050/state) = 401 ]
		[ $(status alice 10.7.0.$dead:5055/v1/jobs) = 401 ]

		echo the leader leaves, and joins again
		leaver=$(as admin master list | sed -n 's/^m\([123]\) .* leader .*/\1/p')
		refused 'pass --yes' on $leaver mezzo cluster leave --dir $dir
		groups 3
		on $leaver mezzo cluster leave --dir $dir --yes
		wait ${command[$leaver]}
		groups 2
		[ $(as admin agents | grep -c '^m[0-9]\| m[0-9] ') = 4 ]
		serve $leaver join $(as admin cluster token --master)
		groups 3

		echo a dead master is removed from elsewhere
		crash 2
		eventually 'as admin master list | grep "^2 of 3 healthy"'
		refused 'would stop' as admin cluster leave m3 --yes
		as admin cluster leave m2 --yes
		groups 2
		refused 'no machine' as admin cluster leave m2 --yes
		on 2 mezzo cluster leave --dir $dir --yes
		eventually '[ $(as admin ps | grep -c "site.*RUNNING") = 4 ]'`,
		`^14 commands$`, `^hello\nhello$`, `lookup: run 1 succeeded`, `after: +2 of 2 healthy, 2 needed: none can fail`, `It is the leader`, `agent-[0-9a-f]+, is revoked`)
}

// Each mistake gets an error that says what to do, leaves no files, and doesn't use up the token.
func TestClusterBadInput(t *testing.T) {
	lan.RunLocal(t, nil, lan.SetupPrelude+`
		for n in 1 2 3; do boot $n; done
		serve 1 init
		serve 3 init
		token=$(on 1 mezzo cluster token --uses 1)
		short=$(on 1 mezzo cluster token --ttl 1s)
		try() { on $1 timeout 100 mezzo cluster "${@:2}" --dir $dir --foreground; }

		refused 'needs a token' try 2 join
		refused 'incomplete or damaged' try 2 join ${token%???}
		refused 'not both' try 2 join $token --join-token-file -
		refused "isn't an address of this machine" try 2 join $token --address 10.7.0.9
		refused 'loopback' try 2 join $token --address 127.0.0.1
		refused 'without a port' try 2 join $token --address 10.7.0.2:5051
		refused 'check --resources' try 2 join $token --resources cpus
		refused 'needs --foreground' on 2 mezzo cluster join $token --dir $dir
		on 2 busybox httpd -p 10.7.0.2:5051
		refused 'needs 10.7.0.2:5051, which is in use' try 2 join $token
		refused 'needs 10.7.0.2:5051, which is in use' try 2 init
		on 2 sh -c 'kill $(pgrep -x busybox)'
		ip link set to1 nomaster
		refused 'unreachable.*firewall' try 2 join $token
		ip link set to1 master lan
		on 2 ip neighbour flush all
		sleep 1
		refused 'expired.*mezzo cluster token' try 2 join $short
		on 2 test ! -e $dir

		echo files of an operator
		on 2 sh -c "mkdir -p $dir/agent; echo mine >$dir/agent/data"
		refused "data of its own.*$dir/agent" try 2 join $token
		on 2 sh -c "[ \$(find $dir -type f) = $dir/agent/data ] && rm -r $dir"

		echo the token still works, once
		printf '\xef\xbb\xbf%s\r\n' $token >token
		serve 2 join --join-token-file token
		try 2 join $token -o json | grep '"changed": false'
		refused 'already belongs' try 2 init
		refused 'another role' try 2 join $(on 1 mezzo cluster token --master)
		refused 'another --address' try 2 join --address 10.7.0.3
		refused 'another cluster' try 2 join $(on 3 mezzo cluster token)
		refused 'another cluster' try 3 join $token
		reset 3
		refused 'used.*mezzo cluster token' try 3 join $token

		echo an agent leaves without a login, and joins again
		on 2 mezzo cluster leave --dir $dir --yes
		wait ${command[2]}
		on 1 mezzo agents >agents
		if grep m2 agents; then false; fi
		on 2 mezzo cluster leave --dir $dir --yes
		MEZZO_JOIN_TOKEN=$(on 1 mezzo cluster token) serve 2 join

		echo a machine that is unreachable is removed by its name, and stays out
		on 1 sed -i '/^master {/a agent_ping_timeout = "2s"\nmax_agent_ping_timeouts = 3' $dir/master.hcl
		signal 1 TERM
		serve 1 init
		on 1 mezzo wait --agents 2
		crash 2
		eventually 'on 1 mezzo agents >agents && ! grep m2 agents'
		on 1 mezzo cluster leave m2 --yes
		launch 2 join
		eventually "on 2 grep -i revoked $dir/logs/agent.log"
		on 2 mezzo cluster leave --dir $dir --yes`,
		`belongs to no cluster. Nothing changed`, `m2 leaves the cluster, with the agent \S+ \(unreachable\)`)
}

// init and join are killed a little later on each attempt, and then run again. One single-use token covers all attempts.
func TestClusterKilledHalfway(t *testing.T) {
	lan.RunLocal(t, nil, lan.SetupPrelude+`
		boot 1; boot 2
		# interrupt N ARGUMENTS kills the command as soon as it has come to each of some files.
		interrupt() {
			for file in machine.json agent/joined.pem master.hcl agent.lock.json master/registry master.pid agent/agent.db; do
				launch "$@"
				on $1 timeout 100 sh -c "until [ -e $dir/$file ] && kill -0 \$(cat /run/command.pid); do sleep 0.002; done 2>/dev/null"
				crash $1
				echo "killed m$1 with $(on $1 grep state $dir/machine.json)"
			done
			serve "$@"
		}
		interrupt 1 init
		interrupt 2 join $(on 1 mezzo cluster token --master)
		on 1 mezzo master list
		on 1 mezzo job scheduler members
		[ $(on 1 mezzo agents | grep -c 'm[12]') = 2 ]
		on 1 mezzo run -- 'echo it works'`,
		`killed m1 .*preparing`, `killed m1 .*starting`, `killed m2 .*preparing`, `killed m2 .*starting`,
		`2 of 2 healthy`, `10.7.0.2:5056 +(follower|leader)`, `^it works$`)
}

// Running `mezzo cluster init` under sudo also signs in the user who ran sudo, and that user owns the login files.
// Users without root can run a cluster in a folder of their own, with --dir.
func TestClusterInitForOtherUsers(t *testing.T) {
	lan.RunLocal(t, nil, lan.SetupPrelude+`
		boot 1
		on 1 install -d -o 4321 /var/lib/carol
		(cat /etc/passwd; echo carol:x:4321:4321::/var/lib/carol:/bin/sh) >passwd
		on 1 mount --bind passwd /etc/passwd
		carol="on 1 setpriv --reuid 4321 --regid 4321 --clear-groups env HOME=/var/lib/carol"
		SUDO_USER=carol serve 1 init
		$carol mezzo whoami
		on 1 mezzo whoami
		lacks . on 1 find /var/lib/carol ! -user carol
		reset 1

		refused 'needs root' $carol mezzo cluster init
		$carol mezzo cluster init --dir /var/lib/carol/mine --foreground --port 6000 >out &
		eventually 'grep ready out'
		$carol mezzo run -- 'echo I am $(id -un)'
		$carol mezzo job status
		$carol mezzo cluster leave --dir /var/lib/carol/mine --force --yes
		wait $!`,
		`admin`, `^I am carol$`)
}
