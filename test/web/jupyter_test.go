//go:build linux

package web

import (
	"bufio"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// jupyterScenes runs the workspace on m2, and Chromium on m9, which can reach only the master. The test controls Chromium
// through two named pipes. When the test is done with Chromium, it creates a file named "browsed".
const jupyterScenes = `
cluster 2
as admin agents deactivate m1
echo 'team "lab" { members = ["alice", "bob"] }' | as admin team apply --yes - >/dev/null
for who in alice bob; do as admin user add $who >$who; eventually "as $who job status"; done
boot 9
on 9 ip route add prohibit 10.7.0.2
laptop() { on 9 env MEZZO_MASTER=10.7.0.1:5050 MEZZO_CA_FILE=ca.pem MEZZO_PRINCIPAL=$1 MEZZO_SECRET_FILE=$1 mezzo "${@:2}"; }
# jupyter NAME FLAGS runs the command in the background, and sets link.
jupyter() {
	laptop alice workspace start --jupyter "${@:2}" >log-$1 2>&1 &
	until link=$(grep ^http log-$1); do kill -0 $!; sleep 0.3; done
}
status() { on 9 curl -sS -o /dev/null -w '%{http_code}' "$@"; }

echo == a cell
jupyter first --image lab --mem 1024
on 9 chromium --headless --remote-debugging-pipe --no-sandbox --user-data-dir=/var/lib/home/chromium --disable-gpu --no-first-run \
	--no-startup-window --disable-background-networking --disable-component-update --disable-dev-shm-usage --no-proxy-server \
	--host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE 127.0.0.1' 3<shared/commands 4>shared/answers 2>/dev/null &
echo $link >shared/link.new; mv shared/link.new shared/link
until [ -e shared/browsed ]; do sleep 0.2; done
echo "the cell wrote $(echo cat answer | laptop alice workspace start)"

echo == a teammate
token=${link#*=}
[ $(status ${link%/lab*}/api/kernels) = 403 ]
address=$(echo 'echo $(hostname -i) $MEZZO_JUPYTER_PORT' | laptop alice workspace start)
as bob workspace start --detach --image box --cpus 0.1 --mem 64
echo "nc $address </dev/null" >knock
refused 'refused' as bob workspace start <knock
refused personal as bob forward workspace-of-alice 0:jupyter
{ as alice logs --both workspace-of-alice; as bob job history workspace-of-alice -o json; as admin audit -o json; } >public
refused '^0$' grep -c $token public

echo == the kernel survives a lost connection
on 9 bash -c 'kill -KILL $(pgrep -x mezzo)'
jupyter second
on 9 curl -fsS "${link%/lab*}/api/kernels?token=$token" | jq -r '"kernels: \(length)"'
laptop alice workspace stop
eventually 'grep "JupyterLab has ended" log-second'
`

// From a laptop that reaches only the master, a member runs a cell in real JupyterLab. A teammate doesn't get in.
func TestJupyterLabInAWorkspace(t *testing.T) {
	shared := t.TempDir()
	saveJupyterLab(t, shared)
	b := browserAtPipes(t, shared)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		t.Run("cluster", func(t *testing.T) { lan.RunMachines(t, shared, jupyterScenes, `^the cell wrote 42$`, `^kernels: 1$`) })
	}()
	for {
		if link, err := os.ReadFile(filepath.Join(shared, "link")); err == nil {
			t.Run("browser", func(t *testing.T) { runCell(b.open(t, "about:blank"), strings.TrimSpace(string(link))) })
			must(t, os.WriteFile(filepath.Join(shared, "browsed"), nil, 0o600))
			<-ended
		}
		select {
		case <-ended:
			return
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// runCell opens a new notebook, and runs a cell that also writes to the home folder.
func runCell(p *page, link string) {
	p.do("Runtime.disable", fields{}) // JupyterLab logs errors when it has no internet access
	p.do("Log.disable", fields{})
	p.do("Page.navigate", fields{"url": link})
	const launcher = `document.querySelector('.jp-LauncherCard[data-category="Notebook"]')`
	awaitSlowly(p, launcher)
	p.eval(launcher+".click()", nil)
	awaitSlowly(p, pageText+".includes('| Idle')")
	p.until("(document.querySelector('.jp-Notebook .cm-content').focus(), true)")
	p.do("Input.insertText", fields{"text": `open("answer", "w").write(str(6 * 7)); print("the answer is", 6 * 7)`})
	const shift = 8
	shiftEnter := fields{"type": "rawKeyDown", "key": "Enter", "code": "Enter", "windowsVirtualKeyCode": 13, "modifiers": shift}
	p.do("Input.dispatchKeyEvent", shiftEnter)
	p.shows("the answer is 42")
}

// awaitSlowly is like page.until, for what can take minutes on a busy machine, such as loading JupyterLab or starting a kernel.
func awaitSlowly(p *page, expression string) {
	p.t.Helper()
	var isTrue bool
	for deadline := time.Now().Add(3 * patience); !isTrue && time.Now().Before(deadline); time.Sleep(time.Second) {
		_ = p.try("Boolean("+expression+")", &isTrue) // if the error persists, p.until reports it below
	}
	p.until("%s", expression)
}

// browserAtPipes returns a client for a browser that is started elsewhere.
// It talks to the browser through two named pipes that it creates in dir: "commands" and "answers".
func browserAtPipes(t *testing.T, dir string) *browser {
	t.Helper()
	pipe := func(name string) *os.File {
		must(t, syscall.Mkfifo(filepath.Join(dir, name), 0o600))
		f, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0) // with O_RDWR, opening a FIFO doesn't block
		must(t, err)
		t.Cleanup(func() { must(t, f.Close()) })
		return f
	}
	b := &browser{commands: pipe("commands"), waiting: map[int]chan message{}, errors: map[string][]string{}}
	go b.read(bufio.NewReader(pipe("answers")))
	return b
}

// saveJupyterLab puts the image "lab" into a folder. It has Debian's Python, and JupyterLab from PyPI.
func saveJupyterLab(t *testing.T, dir string) {
	t.Helper()
	cache, err := os.UserCacheDir()
	must(t, err)
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{User: "1000:100", Env: []string{"PATH=/usr/local/bin:/usr/bin"}},
	})
	must(t, err)
	for _, layer := range []string{"workloads/debian.tar", "workloads/python.tar", "jupyter/jupyter.tar"} {
		data, err := os.ReadFile(filepath.Join(cache, "mezzo-test", layer))
		if err != nil {
			t.Fatalf("%v: run scripts/deps jupyter", err)
		}
		image, err = mutate.AppendLayers(image, static.NewLayer(data, types.DockerUncompressedLayer))
		must(t, err)
	}
	tag, err := name.NewTag("lab:latest")
	must(t, err)
	must(t, tarball.WriteToFile(filepath.Join(dir, "lab:latest.tar"), tag, image))
}
