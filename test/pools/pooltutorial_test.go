//go:build linux

package pools

import (
	"fmt"
	"os"
	"regexp"
	"testing"
)

// venvPrelude moves Ray and Dask to the virtual environment /opt/venv, which isn't on the tasks' PATH, and activates it.
const venvPrelude = `
for there in env 'on 1' 'on 2'; do
	$there sh -ec '
		mount -t tmpfs -o mode=755 tmpfs /opt
		/usr/bin/python3 -m venv --without-pip /opt/venv
		mount --bind /usr/local/lib /opt/venv/lib
		sed "1c #!/opt/venv/bin/python3" /usr/local/bin/ray | install /dev/stdin /opt/venv/bin/ray
		mount -t tmpfs -o mode=755 tmpfs /usr/local/bin'
done
. /opt/venv/bin/activate
`

// The commands in docs/tutorial-pool.md work as written: Dask borrows resources from Ray's team, and then gives them back.
func TestPoolTutorial(t *testing.T) {
	page, err := os.ReadFile("../../docs/tutorial-pool.md")
	if err != nil {
		t.Fatal(err)
	}
	script := venvPrelude + "mkdir app blocks\n"
	for n, block := range regexp.MustCompile("(?s)```(?:hcl|python|sh)\n(.*?)```").FindAllSubmatch(page, -1) {
		script += fmt.Sprintf("cat >blocks/%d <<'END'\n%sEND\n", n, block[1])
	}
	t.Setenv("JOIN_FLAGS", "--resources cpus:4")
	t.Log(runPool(t, t.TempDir(), "--resources cpus:4", script+`
		export HOME=$PWD PYTHONPATH=/usr/local/sdk
		# terminal USER BLOCK runs a block of the page with a user's saved login.
		terminal() {
			export MEZZO_CONFIG_DIR=$PWD/saved-$1
			[ -d saved-$1 ] || eventually "mezzo login 10.7.0.1 --ca-file ca.pem --principal $1 --secret-file $1"
			. blocks/$2
		}
		cp blocks/0 teams.hcl; cp blocks/3 simulate.py; cp blocks/6 app/train.py
		terminal admin 1
		eventually 'as vision-dev job status && as climate-dev job status'
		terminal vision-dev 2
		terminal climate-dev 4
		eventually 'grep "workers: 6" simulate.log'
		terminal admin 5
		as vision-dev job status ray/head
		terminal vision-dev 7
		terminal climate-dev 8
		terminal vision-dev 9
		eventually 'lacks ^raylet$ ps -e -o comm= && lacks "/dask_node[.]py" ps -eww -o args='`,
		`^vision lends up to cpus:3, and has lent cpus:3`, `^model 2 is trained$`,
		`(?s)^workers: 6$.*^workers: 3$.*^total: 179700$`))
}
