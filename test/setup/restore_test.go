//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// restorePrelude extends the prelude of lan.RunMachines. It adds a job with a secret and an upload, and a client that
// can switch to another master.
const restorePrelude = `
leader=1
as() { MEZZO_MASTER=10.7.0.$leader:5050 MEZZO_CA_FILE=ca.pem MEZZO_PRINCIPAL=$1 MEZZO_SECRET_FILE=$1 mezzo "${@:2}"; }
run_reader() {
	mkdir -m 755 files
	echo uploaded-text >files/note
	head -c 3000000 /dev/urandom >files/filler
	echo -n secret-text | as shop-dev job secret set word
	cat >reader.hcl <<-'END'
	job "reader" {
	  constraint "hostname" { like = "m[15]" }
	  update { healthy_for = "0s" }
	  task {
	    command = "echo $WORD $(cat note) on $HOST >said; exec sleep 1000"
	    mem     = 32
	    secret "word" { env = "WORD" }
	    upload "files" {}
	  }
	}
	END
	as shop-dev job run reader.hcl
}
# await_reader N waits until the job has started on a machine.
await_reader() { eventually "as shop-dev exec reader -- cat said | grep 'on m$1'"; cat attempt; }
`

// Two of three masters are lost, and the cluster is restored at another address. An agent and the third master rejoin it, and keep
// their instances and volumes. So does an agent that was added after the backup. Instances that aren't in the backup are stopped,
// and a volume never has two writers. The cluster then grows, and can be backed up again.
func TestClusterRestoredElsewhere(t *testing.T) {
	lan.RunMachines(t, t.TempDir(), restorePrelude+`
		cluster 2`+lan.AskingPrelude+`
		for n in 3 4; do power_on $n; serve $n join $(as admin cluster token --master); done
		{
			site web 2 'image = "box"'
			site db 2 'image = "box"'$'\n''volume "/data" { name = "shop_db" }'
			site beside 3 'networks = ["cluster"]'
		} >jobs.hcl
		cat >>jobs.hcl <<-'END'
		job "writer" {
		  constraint "hostname" { is = "m2" }
		  update { healthy_for = "0s" }
		  task {
		    command = "exec 9>data/lock; flock -n 9 && echo alone >>data/starts || echo overlap >>data/starts; trap 'sleep 3; exit' TERM; sleep 1000 & wait"
		    mem     = 32
		    volume "data" { name = "shop_log" }
		  }
		}
		END
		as shop-dev job run jobs.hcl
		run_reader
		as shop-dev exec db -- busybox sh -c 'echo kept >/data/row'
		instances() { for n in 2 3; do on $n pgrep -f '^busybox httpd'; done; }
		before=$(instances)

		refused 'admin' as shop-dev cluster backup cluster.backup
		as admin cluster backup cluster.backup
		on 1 cat $dir/cluster.key >key
		gzip -dc cluster.backup >content
		lacks 'secret-text|uploaded-text|shop-dev|"secret"|reader' tr '\0' '\n' <content
		site late 2 'image = "box"' | as shop-dev job run -
		as shop-dev job restart writer
		power_on 7
		serve 7 join $(as admin cluster token)
		site newcomer 7 'networks = ["cluster"]' >newcomer.hcl
		as shop-dev job run newcomer.hcl

		power_on 5
		serve 5 init --restore cluster.backup --key key
		refused 'still works' on 2 mezzo cluster follow 10.7.0.5 --dir $dir --foreground
		power_off 1; power_off 4
		leader=5
		eventually 'refused "^curl: .(7|22|28)" curl -fsSLk -m 5 https://10.7.0.3:5050/agent-listener'
		serve 2 follow 10.7.0.5
		on 2 grep -q /mnt/tmp/shared $dir/agent.hcl

		# The instance has no earlier answer for this name, and none of the schedulers that it started with can give one.
		on 3 kill -STOP $(on 3 cat $dir/jobs.pid)
		eventually '[ "$(get web db)" = db ]'

		# The stopped scheduler holds this command up halfway.
		launch 3 follow 10.7.0.5
		eventually "on 3 grep following $dir/machine.json"
		signal 3 KILL
		refused 'in the middle of following' on 3 mezzo cluster join --dir $dir --foreground
		on 3 kill -CONT $(on 3 cat $dir/jobs.pid)
		for n in 3 7; do serve $n follow 10.7.0.5; done
		eventually '[ "$(get web beside)" = beside ]'
		eventually '[ "$(get beside web.shop.mezzo)" = web ]'
		eventually '[ "$(instances)" = "$before" ]' # without the one that is newer than the backup
		echo "the volume has $(as shop-dev exec db -- busybox cat /data/row)"
		eventually 'as shop-dev exec writer -- sed -n 3p data/starts | grep .'
		echo "the next writer was $(cat attempt)"
		eventually 'lacks "^busybox httpd" on 7 ps -eww -o args='
		as shop-dev job run newcomer.hcl
		eventually '[ "$(get web newcomer)" = newcomer ]'

		for name in m1 m4; do as admin cluster leave $name --yes; done
		await_reader 5
		eventually 'as shop-dev usage --by job | grep db'
		power_on 6
		serve 6 join $(as admin cluster token --master)
		as admin master list
		as admin job scheduler members | tee members
		[ $(grep -cE 'leader|follower' members) = 3 ]
		[ $(wc -l <members) = 4 ]
		eventually 'as admin status'
		as admin cluster backup cluster.backup -o json

		signal 2 INT
		serve 2 join
		[ "$(instances)" = "$before" ]
		power_on 1 # so that its agent removes its cgroups`,
		`^The backup has these machines: m1, m2, m3, m4\.$`, `^  mezzo cluster follow 10\.7\.0\.5:5050$`, `joined the restored cluster at 10\.7\.0\.5:5050, with`,
		`^the volume has kept$`, `^the next writer was alone$`, `^secret-text uploaded-text on m5$`, `3 of 3 healthy`, `"uploads": 1`)
}

// The only master leaves, and starts the cluster again from a backup. Its service returns at once, with its volume.
func TestClusterRestoredOnTheSameMachine(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, t.TempDir(), restorePrelude+`
		cluster 1; teams shop
		as shop-dev job run - <<-'END'
		job "db" {
		  update { healthy_for = "0s" }
		  task {
		    command = "echo started >>data/starts; exec sleep 1000"
		    volume "data" { name = "shop_db" }
		  }
		}
		END
		as admin cluster backup cluster.backup
		on 1 cat $dir/cluster.key >key
		on 1 mezzo cluster leave --dir $dir --yes --force
		wait ${command[1]}
		serve 1 init --restore cluster.backup --key key
		eventually 'as shop-dev exec db -- sed -n 2p data/starts | grep started'
		eventually 'as admin status'
		cat log1`,
		`has its local volumes again: shop_db`)
}

// A backup or a restore that fails says why, loses nothing, and can be repeated.
func TestClusterRestoreBadInput(t *testing.T) {
	lan.RunMachines(t, t.TempDir(), restorePrelude+`
		cluster 1; teams shop; run_reader
		on 1 cat $dir/cluster.key >key
		as admin cluster backup good

		mkdir small; mount -t tmpfs -o size=5m tmpfs small
		cp good small/backup
		refused 'no space left on device.*unchanged' as admin cluster backup small/backup
		cmp good small/backup
		touch small/.backup.partial-1 # as after kill -9
		mount -o remount,size=8m small
		as admin cluster backup small/backup
		[ "$(ls -A small)" = backup ]

		power_on 5
		restore() { on $1 mezzo cluster init --dir $dir --foreground --restore "${@:2}"; }
		head -c -4 good >short
		{ head -c 2000000 good; echo -n changed; tail -c +2000008 good; } >changed
		printf '%064d\n' 1 >other-key
		: >empty
		for file in short changed empty; do refused 'damaged or incomplete.*Nothing changed' restore 5 $file --key key; done
		for file in other-key empty; do refused "key doesn't fit.*Nothing changed" restore 5 good --key $file; done
		refused 'needs both' restore 5 good
		on 5 test ! -e $dir
		refused 'already belongs to the cluster' restore 1 good --key key
		refused 'belongs to no cluster' on 5 mezzo cluster follow 10.7.0.1 --dir $dir --foreground
		refused 'connect to the master at 10.7.0.5:5050.*Nothing changed' on 1 mezzo cluster follow 10.7.0.5 --dir $dir --foreground

		on 5 sh -c "mkdir -m 755 $dir $dir/jobs; mount -t tmpfs -o size=1m,mode=700 tmpfs $dir/jobs"
		refused 'no space left on device.*run this command again' restore 5 good --key key
		refused 'a restore has begun' on 5 mezzo cluster init --dir $dir --foreground
		on 5 umount $dir/jobs
		for file in master/registry jobs/uploads master.pid; do
			launch 5 init --restore good --key key
			on 5 timeout 100 sh -c "until [ -e $dir/$file ] && kill -0 \$(cat /run/command.pid); do sleep 0.002; done 2>/dev/null"
			crash 5
			echo "killed with $(on 5 grep state $dir/machine.json)"
		done
		serve 5 init --restore good --key key
		leader=5
		as admin cluster leave m1 --yes
		await_reader 5
		reset 1; power_off 1

		signal 5 INT
		serve 5 init --restore good --key key
		power_on 2
		serve 2 init >/dev/null
		refused 'belongs to another cluster.*Nothing changed' on 2 mezzo cluster follow 10.7.0.5 --dir $dir --foreground`,
		`killed with .*preparing`, `killed with .*starting`, `^secret-text uploaded-text on m5$`, `daemons are running again`)
}

// The registry and the jobs can each be restored in place from a cluster backup. Their separate backups can be restored on
// a new machine, either with the old configuration or at another address.
func TestClusterRestoredFromParts(t *testing.T) {
	lan.RunMachines(t, t.TempDir(), restorePrelude+`
		cluster 1; teams shop; run_reader
		as admin cluster backup cluster.backup
		as admin registry backup registry.json
		as admin job scheduler backup jobs.json
		mkdir etc; on 1 sh -c "cp -p $dir/*.hcl $dir/*.json $dir/cluster.key etc"
		restore_parts() {
			on 1 mezzo registry restore $dir/master.hcl $1
			on 1 mezzo job scheduler restore $dir/jobs.hcl $2
			serve 1 init
		}

		signal 1 INT
		on 1 rm -r $dir/master $dir/jobs
		restore_parts cluster.backup cluster.backup
		as shop-dev job restart reader
		await_reader 1

		reset 1; wait ${command[1]}
		on 1 sh -c "rm -r $dir/*; cp -p etc/* $dir"
		restore_parts registry.json jobs.json
		as admin run -- 'echo it runs on $(hostname)'

		power_on 5
		on 5 sh -c "mkdir -m 755 $dir; cp -p etc/cluster.key $dir; cp admin $dir/admin-secret"
		refused 'also pass --restore-jobs' on 5 mezzo cluster init --dir $dir --foreground --restore registry.json --key $dir/cluster.key
		serve 5 init --restore registry.json --restore-jobs jobs.json --key $dir/cluster.key
		on 5 mezzo job secret list --team shop
		on 5 mezzo run -- 'echo it runs on $(hostname)'`,
		`^secret-text uploaded-text on m1$`, `^it runs on m1$`, `^word$`, `^it runs on m5$`)
}
