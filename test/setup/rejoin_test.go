//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// `mezzo cluster leave` lists the machine's local volumes. The volumes come back when the machine rejoins the same
// cluster, and no other cluster gets them.
func TestClusterReturnsVolumes(t *testing.T) {
	t.Parallel()
	lan.RunLocal(t, nil, lan.SetupPrelude+`
		boot 1; boot 2
		serve 1 init
		rejoin() { serve 2 join $(on 1 mezzo cluster token); }
		leave() { on 2 mezzo cluster leave --dir $dir --yes "$@"; wait ${command[2]}; }
		rejoin
		cat >db.hcl <<-'END'
		job "db" {
		  task {
		    command = "echo started >>data/starts; exec sleep 1000"
		    volume "data" {
		      name = "default_db"
		      size = "16MiB"
		    }
		  }
		}
		END
		# started N COUNT waits until the volume that db has in machine N's cluster has seen that many starts.
		started() { eventually "[ \$(on $1 mezzo exec db -- cat data/starts | wc -l) = $2 ]"; }
		on 1 mezzo agent deactivate m1
		on 1 mezzo job run db.hcl
		on 1 mezzo agent reactivate m1
		started 1 1
		file=$dir/agent/plugins/volume-local/volumes/default_db
		inode=$(on 2 stat -c %i $file)
		on 1 mezzo cluster leave m2 --dry-run | sed 's/^/elsewhere: /'

		echo the machine leaves and joins again
		leave | sed 's/^/here: /'
		rejoin
		started 1 2

		echo it leaves by force, and becomes a cluster of its own
		leave --force
		serve 2 init
		on 2 test ! -e $file
		on 2 mezzo job run db.hcl
		started 2 1

		echo it returns to its first cluster
		leave --force
		rejoin
		started 1 3
		[ $(on 2 stat -c %i $file) = $inode ]
		on 2 sh -c "ls $dir/old-*/agent/plugins/volume-local/volumes/default_db"
		cat log2`,
		`^elsewhere: It has these local volumes: default_db\.\nelsewhere: .*mezzo job volume move`,
		`^here: It has these local volumes: default_db\.\nhere: .*mezzo job volume move`, `^here: .*Keep them if it may join again`,
		`has its local volumes again: default_db`, `from another cluster.*: default_db\. They stay in /var/lib/machine/old-.*/volumes`)
}
