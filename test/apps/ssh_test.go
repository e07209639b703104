//go:build linux

package apps

import (
	"archive/tar"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"testing"
	"testing/fstest"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// sshPrelude sets up workspaces on m2, and two laptops that can reach only the master. alice uses a saved login, and
// bob uses environment variables.
const sshPrelude = `
cluster 2
as admin agents deactivate m1 >/dev/null
printf 'team "lab" {\nmembers = ["alice", "bob"]\n}\n' | as admin team apply --yes - >/dev/null
declare -A laptop=([alice]=8 [bob]=9)
programs="/var/lib/bob's 100% programs"
for who in alice bob; do
	as admin user add $who >$who
	boot ${laptop[$who]}
	on ${laptop[$who]} ip route add prohibit 10.7.0.2
	on ${laptop[$who]} mount --bind /var/lib/home ~root # ssh ignores $HOME
done
only_mezzo
alice() { on 8 timeout 120 env PATH=$member_path "$@"; }
bob() { on 9 timeout 120 "$@"; }
bob mkdir "$programs"
bob cp /mnt/bin/mezzo "$programs"
bobs_mezzo() { bob env MEZZO_MASTER=10.7.0.1:5050 MEZZO_CA_FILE=ca.pem MEZZO_PRINCIPAL=bob MEZZO_SECRET_FILE=bob "$programs/mezzo" "$@"; }
alice mezzo login 10.7.0.1 $(grep -o -e '--fingerprint.*' out1) --principal alice --secret-file alice
eventually 'alice mezzo job status'
`

const sshScenes = `
echo == the configuration, at first with an agent that lacks the server
refused 'no workspace' alice mezzo workspace ssh-config
small='--detach --image syncer --cpus 0.2 --mem 128'
bobs_mezzo workspace start $small
declare -A host
host[bob]=$(bobs_mezzo workspace ssh-config --team lab | sed 's/.*: ssh //')
refused 'no SSH server' bob ssh ${host[bob]} true
install shared/mezzo-sshd /run/bin
bobs_mezzo workspace stop
alice mezzo workspace start $small
host[alice]=$(alice mezzo workspace ssh-config | sed 's/.*: ssh //')
bob ssh ${host[bob]} true </dev/null
echo "the hosts are ${host[alice]} and ${host[bob]}"

echo == ssh, scp and rsync
mkdir -p 'my project/data'
head -c 5000000 /dev/urandom >'my project/data/noise'
for who in alice bob; do
	h=${host[$who]}
	echo $who >'my project/author'
	$who env -C / ssh $h 'echo "in $PWD"; exit 7' 2>&1 </dev/null | tr '\n' '|'
	echo "code ${PIPESTATUS[0]}"
	$who scp -r 'my project' $h:'by scp'
	$who scp -r $h:'~/by scp' $who-scp
	diff -r 'my project' $who-scp
	$who rsync -a 'my project/' $h:'by rsync'
	$who rsync -a $h:'by rsync/' $who-rsync
	diff -r 'my project' $who-rsync
done
h=${host[alice]}
alice ssh $h 'cat "by scp/author" "by rsync/author"' </dev/null | xargs echo authors:
echo 'echo "on $(tty)"; exit' | alice ssh -tt $h

echo == forwards
alice ssh $h 'nohup busybox httpd -f -p 127.0.0.1:8080 -h "by scp" >/dev/null 2>&1 &' </dev/null
on 8 ssh -N -L 7000:localhost:8080 -D 7001 $h &
eventually 'alice curl -fsS 127.0.0.1:7000/author | grep alice'
alice curl -fsS --noproxy '' --socks5-hostname 127.0.0.1:7001 localhost:8080/author

echo == neither gets into the workspace of the other
for pair in alice:bob bob:alice; do
	refused 'not allowed' as ${pair%:*} exec -i workspace-of-${pair#*:} -- sh -c '$MESOS_SANDBOX/.mezzo-sshd' </dev/null
done
refused 'connection refused' bob ssh -v -W localhost:8080 ${host[bob]} </dev/null
refused 'Read-only' alice ssh $h 'busybox chmod 777 $MESOS_SANDBOX/.mezzo-sshd' </dev/null

echo == a lost connection hangs up, and leaves the workspace running
# The shell would print "Hangup", and die of the broken pipe before it runs its trap.
on 9 ssh ${host[bob]} 'exec >/dev/null 2>&1; trap "touch hung-up" HUP; nohup busybox sleep 1001 & sleep 1002' >log-lost 2>&1 </dev/null &
processes() { bob ssh ${host[bob]} ps </dev/null | grep -v 'sh -c' | grep -oE '100[12]$|sshd$' | sort | xargs; }
eventually '[ "$(processes)" = "1001 1002 sshd sshd" ]'
bob kill -KILL $(bob pgrep -f ' workspace ssh-prox[y] ')
eventually 'bob ssh ${host[bob]} ls hung-up </dev/null'
eventually '[ "$(processes)" = "1001 sshd" ]'

echo == a stopped workspace starts, without a word about its host key
alice mezzo workspace stop
alice ssh $h 'cat "by scp/author"' </dev/null 2>restart | sed 's/^/kept by /'
cat restart
lacks 'warning|key' tr A-Z a-z <restart
`

func TestWorkspacesOverSSH(t *testing.T) {
	shared := t.TempDir()
	saveSyncer(t, shared)
	check(t, os.WriteFile(filepath.Join(shared, "mezzo-sshd"), content(t, filepath.Join(cluster.Suite.Bin, "mezzo-sshd")), 0o600))
	lan.RunMachines(t, shared, sshPrelude+sshScenes,
		`^the hosts are workspace-\S+ and workspace-lab-10\.7\.0\.1-5050$`, `^in /home/alice\|code 7$`, `^in /home/bob\|code 7$`,
		`^authors: alice alice$`, `^on /dev/pts/\d`, `^kept by alice$`)
}

// saveSyncer puts the image "syncer" into a folder. It has busybox, and Debian's rsync and nohup, but no accounts and no SSH server.
func saveSyncer(t *testing.T, dir string) {
	t.Helper()
	saveImage(t, dir, "syncer", v1.Config{}, withPrograms(t, "/usr/bin/nohup", "/usr/bin/rsync"))
}

// withPrograms returns the files of busybox, which is also the shell, and of some of the machine's programs with their libraries.
func withPrograms(t *testing.T, programs ...string) fstest.MapFS {
	t.Helper()
	libraries, err := exec.CommandContext(t.Context(), "ldd", programs...).Output()
	if err != nil {
		t.Fatalf("one of %s is missing: run scripts/deps workloads (%v)", programs, err)
	}
	files := fstest.MapFS{"bin/sh": {Mode: 0o755, Data: content(t, "/bin/busybox")}}
	for _, path := range regexp.MustCompile(`/[^\s:]+`).FindAllString("/bin/busybox "+string(libraries), -1) {
		files[path[1:]] = &fstest.MapFile{Mode: 0o755, Data: content(t, path)}
	}
	return files
}

// saveImage puts an image into a folder. Its files belong to root.
func saveImage(t *testing.T, dir, as string, config v1.Config, files fstest.MapFS) {
	t.Helper()
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	check(t, w.AddFS(files))
	check(t, w.Close())
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: config,
	})
	check(t, err)
	image, err = mutate.AppendLayers(image, static.NewLayer(layer.Bytes(), types.DockerUncompressedLayer))
	check(t, err)
	tag, err := name.NewTag(as + ":latest")
	check(t, err)
	check(t, tarball.WriteToFile(filepath.Join(dir, as+":latest.tar"), tag, image))
}
