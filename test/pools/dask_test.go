//go:build linux

package pools

import (
	"os"
	"testing"
)

// daskPrelude defines the shell function drive, which runs a scenario from testdata/dask/scenarios.py as the user red-dev,
// with a saved login. To act on the machines, the scenario sends shell commands back to drive. If a command fails, so does the test.
const daskPrelude = `
export MEZZO_CONFIG_DIR=$PWD/saved
mezzo login 10.7.0.1:5050 --ca-file ca.pem --principal red-dev --secret-file red-dev
mkfifo ask answer
drive() {
	PYTHONPATH=/usr/local/sdk python3 -u shared/scenarios.py $1 3>ask 4<answer &
	local scenario=$! line
	while read -r line <&5; do eval "$line" 5<&- 6>&-; echo >&6; done 5<ask 6>answer
	wait $scenario
	echo "$1 has passed"
}
`

func runDask(t *testing.T, scenarios ...string) {
	t.Helper()
	shared := t.TempDir()
	if err := os.CopyFS(shared, os.DirFS("testdata/dask")); err != nil {
		t.Fatal(err)
	}
	script, want := daskPrelude, []string{}
	for _, name := range scenarios {
		script += "drive " + name + "\n"
		want = append(want, "^"+name+" has passed$")
	}
	t.Log(runPool(t, shared, "", script, want...))
}

// A Dask cluster scales up from zero workers and back down, with or without an image. If it can't start, it says why.
func TestDask(t *testing.T) { runDask(t, "adapting", "bad_input", "in_image") }

// A client that reaches only the master gets results.
func TestDaskThroughMaster(t *testing.T) { runDask(t, "through_master") }

// When the lender takes back its resources, idle workers are stopped first. Busy workers hand over their results.
func TestDaskBorrows(t *testing.T) { runDask(t, "borrowing") }

// The work continues if a worker is killed or the job scheduler restarts.
// All workers end if Dask's own scheduler or the user's process is killed.
func TestDaskFaults(t *testing.T) { runDask(t, "faults", "killed_owner") }
