//go:build linux

package apps

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// saveDebianImage saves an image in dir. The image has Debian's base system, busybox, and the named layers from test/workloads/install.
func saveDebianImage(t *testing.T, dir, as string, config v1.Config, more ...string) {
	t.Helper()
	cache, err := os.UserCacheDir()
	check(t, err)
	config.Env = []string{"PATH=/usr/sbin:/usr/bin"}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: config})
	check(t, err)
	for _, layer := range append([]string{"debian"}, more...) {
		image, err = mutate.AppendLayers(image, static.NewLayer(content(t, filepath.Join(cache, "mezzo-test", "workloads", layer+".tar")), types.DockerUncompressedLayer))
		check(t, err)
	}
	image, err = mutate.AppendLayers(image, serversFiles(t))
	check(t, err)
	tag, err := name.NewTag(as + ":latest")
	check(t, err)
	check(t, tarball.WriteToFile(filepath.Join(dir, as+":latest.tar"), tag, image))
}

// volumesPrelude is a script that serves the folder "repositories" to restic, and sets the secret "backups" for the team "shop".
const volumesPrelude = `
mkdir repositories
rclone --config /dev/null serve restic --addr 10.7.0.254:8000 repositories >log-rclone 2>&1 &
dev() { as shop-dev "$@"; }
repository() { printf 'RESTIC_REPOSITORY=%s\r\nRESTIC_PASSWORD=%s\r\n' "$1" "$2" | dev job secret set backups >/dev/null; }
repository rest:http://10.7.0.254:8000/shop 'pa$s word'
# stock ARGUMENTS runs restic without Mezzo.
stock() { RESTIC_PASSWORD='pa$s word' shared/restic --no-cache --repo repositories/shop "$@"; }
host() { dev job status $1 -o json | jq -er '.instances[] | select(.phase == "running") | .host'; }
# only_on N COMMAND runs a command while the other machines take no tasks.
only_on() {
	local n
	for n in ${!first[@]}; do [ $n = $1 ] || as admin agent deactivate m$n >/dev/null; done
	"${@:2}"
	for n in ${!first[@]}; do [ $n = $1 ] || as admin agent reactivate m$n >/dev/null; done
}
stored() { local names; names=$(on $1 ls $dir/agent/plugins/volume-local/volumes) && echo $names; }
`

// PostgreSQL is backed up, moved, and restored after its machine is destroyed, all while a client keeps writing.
func TestPostgresOutlivesItsMachines(t *testing.T) {
	t.Parallel()
	shared := withRestic(t)
	saveServers(t, shared)
	lan.RunMachines(t, shared, "cluster 3; teams shop"+volumesPrelude+`
		cat >db.hcl <<-'END'
		job "db" {
		  task {
		    image   = "servers"
		    command = "mkdir -p /var/run/postgresql; exec postgres-entrypoint postgres"
		    cpus    = 0.5
		    mem     = 512
		    env     = { PGDATA = "/data", POSTGRES_PASSWORD = "secret" }
		    files   = { "/docker-entrypoint-initdb.d/orders.sql" = "CREATE TABLE orders (n bigint PRIMARY KEY);" }
		    health {
		      command = "pg_isready -h 127.0.0.1"
		      grace   = "3m"
		    }
		    volume "/data" {
		      name = "shop_db"
		      size = "512MiB"
		      backup {
		        schedule = "0 3 1 1 *"
		        keep     = 2
		        secret   = "backups"
		        image    = "restic"
		      }
		    }
		  }
		}
		END
		cat >clients.hcl <<-'END'
		job "client" {
		  constraint "hostname" { is = "m1" }
		  task {
		    image   = "servers"
		    command = "n=0; while :; do n=$((n + 1)); psql -qc \"INSERT INTO orders VALUES ($n)\" && echo $n >>/committed; sleep 0.05; done"
		    env     = { PGHOST = "db", PGUSER = "postgres", PGPASSWORD = "secret", PGCONNECT_TIMEOUT = "2", PGTCPUSERTIMEOUT = "2000" }
		  }
		}
		job "nightly" {
		  type = "batch"
		  task {
		    image   = "servers"
		    command = "test -e /data/postmaster.pid"
		    volume "/data" {
		      name      = "shop_db"
		      read_only = true
		    }
		  }
		}
		END
		only_on 2 dev job run db.hcl
		dev job run clients.hcl
		committed() { dev exec client -- cat /committed | sort; }
		writing() { local before=$(committed | wc -l); eventually "[ \$(committed | wc -l) -gt $((before + 20)) ]"; }
		# lost FILE counts the rows of a file that the database lacks.
		lost() { dev exec client -- psql -Atc 'SELECT n FROM orders' >rows; sort rows | comm -13 - $1 | wc -l; }

		for n in 1 2 3; do
			writing
			committed >before-backup
			instance=$(dev job status db -o json | jq -er '.instances[].id')
			dev job volume backup shop_db
			dev job status db | grep -F $instance
		done
		echo "backups: $(stock snapshots --json --host shop/db/0 --tag shop_db | jq length)"
		stock restore latest --target outside >/dev/null
		echo "without Mezzo: $(stat -c '%u %a' outside/volume), $(ls outside/volume/PG_VERSION)"

		dev job volume move shop_db --to m3
		writing
		committed >before-check
		echo "the move to $(host db) lost $(lost before-check) of $(wc -l <before-check) rows"
		dev job restart nightly
		echo "the reader ran on $(dev job status nightly -o json | jq -r '.ended[-1].host')"
		eventually 'stored 2 | grep -x "shop_db.retired-[0-9-]*"'
		dev job volume list

		power_off 3
		mv disk3 destroyed
		eventually 'dev job volume list | grep "can.t be reached"'
		dev job volume restore shop_db
		writing
		echo "the restore on $(host db) lost $(lost before-backup) of $(wc -l <before-backup) rows"
		dev job volume list shop_db

		echo a copy of the machine comes back
		mv destroyed disk3
		power_on 3
		serve 3 join >/dev/null
		eventually 'stored 3 | grep -x "shop_db.retired-[0-9-]*"'
		writing`,
		`^backups: 2$`, `^without Mezzo: 999 700, outside/volume/PG_VERSION$`, `^the move to m3 lost 0 of \d\d+ rows$`, `^the reader ran on m3$`,
		`^the restore on m[12] lost 0 of \d\d+ rows$`, `writers paused for`)
}

// notesJob defines a job that appends a line to its volume each time it starts. The volume also holds 60 MB, so copying it takes a while.
const notesJob = `
notes() {
	dev job run - <<-END
	job "notes" {
	  task {
	    image   = "box"
	    command = "[ -e /data/bulk ] || busybox head -c 60000000 /dev/urandom >/data/bulk; echo start >>/data/log; exec busybox sleep 1000"
	    volume "/data" {
	      name = "shop_notes"
	      size = "128MiB"
	      backup {
	        secret = "backups"
	        image  = "restic"
	        $1
	      }
	    }
	  }
	  update { healthy_for = "0s" }
	}
	END
}
in_notes() { dev exec notes -- busybox sh -c "$1"; }
only_on 2 notes
eventually 'in_notes "[ -e /data/log ]"'
in_notes 'echo first >/data/note'
sum=$(in_notes 'busybox md5sum /data/bulk')
# intact HOST NOTE checks that the job has its data, and that no scratch copy is left.
intact() {
	eventually "[ \$(host notes) = $1 ] && [ \"\$(in_notes 'busybox cat /data/note')\" = $2 ]"
	[ "$(in_notes 'busybox md5sum /data/bulk')" = "$sum" ]
	eventually 'lacks /volumes/.*tmp- find disk[12]/machine/agent/plugins/volume-local -maxdepth 2'
}
`

// A backup or a restore that fails reports why, and leaves the old data in use.
func TestFailedBackupsAndRestores(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, withRestic(t), "cluster 2; teams shop other"+volumesPrelude+notesJob+`
		refused 'no backup|unable to open|does not exist' dev job volume restore shop_notes
		notes 'schedule = "@every 5s"'
		eventually 'dev job volume list -o json | jq -e ".[0].backups.last"'
		notes
		eventually 'dev job volume list -o json | jq -e ".[0].operation.phase != \"running\""'
		good=$(dev job volume list -o json | jq -er '.[0].backups.snapshots[-1].id')
		in_notes 'echo second >/data/note'

		repository rest:http://10.7.0.254:8000/shop guessed
		refused 'wrong password' dev job volume backup shop_notes
		refused 'wrong password' dev job volume restore shop_notes
		dev job status notes
		curl -fsS --cacert ca.pem -u admin:$(cat admin) https://10.7.0.1:5055/metrics | grep 'backup.*shop_notes'
		repository rest:http://user:hunter2@10.7.0.254:8001/shop any
		refused 'refused|answer' dev job volume backup shop_notes
		lacks hunter2 dev job status notes
		refused RESTIC_PASSWORD eval 'echo RESTIC_REPOSITORY=/srv | dev job secret set backups'
		repository rest:http://10.7.0.254:8000/shop 'pa$s word'
		refused 'no backup 0123abcd' dev job volume restore shop_notes --snapshot 0123abcd
		intact m2 second

		echo a damaged backup
		cp -a repositories/shop whole
		pack=$(ls -S $(find repositories/shop/data -type f) | head -n 1)
		dd if=/dev/zero of=$pack bs=1k seek=100 count=1 conv=notrunc status=none
		refused 'restore.*fail' dev job volume restore shop_notes
		cp -a whole/data repositories/shop/
		intact m2 second

		echo a restore that is killed halfway
		dev job volume restore shop_notes --detach
		eventually 'stored 2 | grep tmp-'
		restart jobs 1
		eventually 'dev job volume list shop_notes | grep "was restarted"'
		intact m2 second

		echo another team
		for command in 'backup shop_notes' 'restore shop_notes' 'move shop_notes --to m1' 'export shop_notes stolen.tar' 'delete shop_notes --yes'; do
			refused 'not found' as other-dev job volume $command
		done
		tar -cf empty.tar -T /dev/null
		refused 'polic|denied|allow|authorized' as other-dev job volume import shop_notes empty.tar --to m2
		intact m2 second

		dev job volume backup shop_notes
		lacks 'backup failed' dev job status notes
		dev job volume restore shop_notes --snapshot $good
		intact m2 first
		retired=$(dev job volume list -o json | jq -er '.[] | select(.state == "retired").name')
		dev job volume export $retired retired.tar
		echo "the retired copy has: $(tar -xOf retired.tar ./note)"
		refused 'uses the volume' dev job volume delete shop_notes --yes
		dev job volume delete $retired --yes
		eventually '[ "$(stored 2)" = shop_notes ]'
		eventually '[ "$(dev job status -o json | jq -r ".[].name")" = notes ]'

		echo a new volume, whose schedule comes before its restore
		dev job volume backup shop_notes
		dev job stop --purge notes
		dev job volume delete shop_notes --yes
		eventually 'lacks . stored 2'
		only_on 2 notes $'schedule = "@every 2s"\nkeep = 1'
		eventually 'dev job status notes | grep "backups of an earlier volume"'
		notes
		eventually 'dev job volume restore shop_notes'
		intact m2 first`,
		`^Volume: shop_notes on m2: its last backup failed: .*wrong password`, `backup_failed\{.*shop_notes.* 1$`, `^the retired copy has: second$`)
}

// A move or an import that fails says why, and leaves the old data in use.
func TestFailedMovesAndImports(t *testing.T) {
	t.Parallel()
	lan.RunMachines(t, withRestic(t), "cluster 2; teams shop"+volumesPrelude+notesJob+`
		echo an image that the other machine cannot get
		mv shared/box:latest.tar hidden.tar
		refused 'pull box on m1' dev job volume move shop_notes --to m1
		mv hidden.tar shared/box:latest.tar
		intact m2 first
		[ "$(in_notes 'busybox cat /data/log')" = start ]

		echo a full disk
		volumes=$dir/agent/plugins/volume-local/volumes
		on 1 sh -c "mkdir -p -m 700 $volumes; truncate -s 300M /var/lib/small; mkfs.ext4 -q /var/lib/small; mount -o loop /var/lib/small $volumes; chmod 700 $volumes"
		on 1 sh -c "rmdir $volumes/lost+found; mkdir $volumes/lost+found; fallocate -l 240M $volumes/lost+found/ballast"
		refused 'room|space|free' dev job volume move shop_notes --to m1
		intact m2 first
		on 1 umount $volumes

		# A slow cable leaves time to kill each daemon in the middle of the copy.
		tc qdisc add dev to1 root tbf rate 40mbit burst 64k latency 100ms
		for daemon in 'jobs 1' 'agent 1' 'agent 2'; do
			echo a move whose $daemon is killed
			dev job volume move shop_notes --to m1 --detach
			eventually 'dev job volume list -o json | jq -e ".[0].progress.done > 1000000"'
			restart $daemon
			eventually 'dev job volume list -o json | jq -e ".[0].operation.phase == \"failed\""'
			dev job volume list -o json | jq -r '.[0].operation.message'
			intact m2 first
		done
		dev job volume move shop_notes --to m1 --detach
		dev job volume cancel shop_notes
		intact m2 first

		echo an export whose agent is killed
		dev job volume export shop_notes broken.tar & exporting=$!
		eventually 'dev job volume list -o json | jq -e ".[0].progress.done > 1000000"'
		restart agent 2
		if wait $exporting || [ -e broken.tar ]; then echo a part was taken for the whole; exit 1; fi
		tc qdisc del dev to1 root
		intact m2 first

		dev job volume export shop_notes notes.tar
		in_notes 'echo second >/data/note'
		head -c 30000000 notes.tar >half.tar
		refused 'import.*fail' dev job volume import shop_notes half.tar
		refused 'import.*fail' dev job volume import shop_notes /bin/busybox
		intact m2 second
		gzip -1 <notes.tar | dev job volume import shop_notes -
		intact m2 first

		echo a copy that the scheduler has not made
		refused 'm1 has no volume' dev job volume adopt shop_notes --to m1
		dev job stop notes
		eventually 'lacks /shop_notes on 2 cat /proc/mounts'
		cp --sparse=always disk2/machine/agent/plugins/volume-local/volumes/shop_notes disk1/machine/agent/plugins/volume-local/volumes/
		dev job volume adopt shop_notes --to m1
		notes
		intact m1 first
		dev job volume move shop_notes --to m2

		echo a drain
		as admin agent drain m2
		eventually 'dev job status notes | grep "mezzo job volume move shop_notes"'
		dev job volume move shop_notes --to m1
		intact m1 first
		lacks 'copying a volume again' on 1 cat $dir/logs/jobs.log # each second pass has worked`,
		`these local volumes stay on the machine: shop_notes;`)
}

// A Compose service keeps what it writes to its image's VOLUME and to anonymous volumes, as under Docker.
func TestComposeKeepsAnonymousVolumes(t *testing.T) {
	t.Parallel()
	shared := t.TempDir()
	saveDebianImage(t, shared, "rows", v1.Config{Volumes: map[string]struct{}{"/rows": {}}})
	lan.RunMachines(t, shared, "cluster 2; teams shop"+volumesPrelude+`
		up() {
			cat >compose.yaml <<-END
			name: app
			services:
			  db:
			    image: rows
			    restart: always
			    mem_limit: 32m
			    command: [sh, -c, "echo $1 | tee -a /rows/log >>/cache/log; exec sleep 1000"]
			    volumes: [/cache]
			END
			dev job run compose.yaml
		}
		has() { eventually "[ \"\$(dev exec app/db -- cat /rows/log /cache/log | xargs)\" = '$1 $1' ]"; }
		only_on 2 up v1
		on 2 pkill -KILL -xf 'sleep 1000'
		has 'v1 v1'
		up v2
		dev job stop app/
		up v2
		has 'v1 v1 v2 v2'
		dev job stop --purge app/
		eventually 'lacks . stored 2'
		only_on 2 up v3
		has v3

		on 2 mezzo cluster leave --dir $dir --yes >/dev/null
		eventually 'dev job status app/db | grep "mezzo job abandon app/db m2"'
		lacks . stored 1
		dev job abandon app/db m2
		eventually '[ $(host app/db) = m1 ]'
		has v3

		printf 'job "plain" {\n task {\n image = "rows"\n command = "sleep 1000"\n }\n}\n' | dev job run -
		dev job status plain`,
		`^Volume: /rows isn't kept`)
}
