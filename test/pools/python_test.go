//go:build linux

package pools

import (
	"os"
	"regexp"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The Python client works with environment variables and with a saved login. It also works when it's shipped in a head
// job, which is a job that starts workers.
func TestPythonClient(t *testing.T) {
	shared := t.TempDir()
	if err := os.CopyFS(shared, os.DirFS("testdata/pools")); err != nil {
		t.Fatal(err)
	}
	saveHeadOfGuide(t, shared)
	runPool(t, shared, "", `
		for step in jobs logins workers; do python_as red-dev shared/client.py $step; done

		saved() { on 2 env PYTHONPATH=/usr/local/sdk "$@" python3 shared/client.py names; }
		on 2 $(grep '^  mezzo login' out1) --principal red-dev --secret-file red-dev --name work
		echo "saved $(saved)"
		echo "other $(saved MEZZO_PRINCIPAL=blue-dev MEZZO_SECRET_FILE=blue-dev)"
		echo "named $(saved MEZZO_LOGIN=work MEZZO_MASTER=10.7.0.1:5050 MEZZO_CA_FILE=ca.pem)"
		refused 'no saved login is named' saved MEZZO_LOGIN=home
		refused 'for another cluster' saved MEZZO_LOGIN=work MEZZO_MASTER=10.7.0.2:5050
		refused "credentials aren't sent there" saved MEZZO_SCHEDULER=http://10.7.0.1:5055

		on 1 sh -c "kill -KILL \$(cat $dir/jobs.pid)"
		echo "failover $(saved)"

		cat >shared/head.hcl <<-'END'
		job "own/head" {
		  type = "batch"
		  task {
		    command    = "PYTHONPATH=$MESOS_SANDBOX python3 client.py head"
		    networks   = ["cluster"]
		    dispatches = ["own/worker"]
		    files      = python_modules("workers")
		    file "client.py" { content = file("client.py") }
		  }
		}
		job "own/worker" {
		  type = "batch"
		  parameter "NODE" {}
		  task { command = "sleep 1000" }
		}
		END
		as red-dev job run shared/head.hcl || as red-dev logs --stderr own/head

		as red-dev job run shared/guide.hcl
		eventually '[ $(as red-dev ps | grep -c "pool.worker.*RUNNING") = 2 ]'

		on 2 sh -c 'echo "{}" >$HOME/.config/mezzo/logins/work.json'
		refused 'work.json is damaged' saved`,
		`^saved jobs: huge long worker$`, `^other jobs:$`, `^named jobs: huge`, `^failover jobs: huge`,
		`own/head: run 1 succeeded`)
}

// saveHeadOfGuide extracts the example "A head in Python" from docs/workers.md. It writes the code to head.py, and the jobs to guide.hcl.
func saveHeadOfGuide(t *testing.T, dir string) {
	t.Helper()
	guide, err := os.ReadFile("../../docs/workers.md")
	if err != nil {
		t.Fatal(err)
	}
	const pattern = "(?s)(job \"pool/worker\".*?\n}\n).*## A head in Python.*?```python\n(.*?)```.*?```hcl\n(.*?)```"
	found := regexp.MustCompile(pattern).FindStringSubmatch(string(guide))
	if found == nil {
		t.Fatal("docs/workers.md has no head in Python")
	}
	cluster.Write(t, dir, "head.py", found[2])
	cluster.Write(t, dir, "guide.hcl", found[1]+found[3])
}
