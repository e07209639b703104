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

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// saveEtcdImage puts the image "etcd" into a folder. It has Debian's etcd and etcdctl, their libraries, and busybox. Like etcd's own image,
// it has no /bin/sh.
func saveEtcdImage(t *testing.T, dir string) {
	t.Helper()
	cache, err := os.UserCacheDir()
	check(t, err)
	sources := map[string]string{"/bin/busybox": "/bin/busybox"}
	for _, program := range []string{"/usr/bin/etcd", "/usr/bin/etcdctl"} {
		sources[program] = filepath.Join(cache, "mezzo-test/etcd-server", program)
		libraries, err := exec.CommandContext(t.Context(), "ldd", sources[program]).Output()
		if err != nil {
			t.Fatalf("ldd %s: %v; run scripts/deps", sources[program], err)
		}
		for _, path := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
			sources[path] = path
		}
	}
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	for path, source := range sources {
		data := content(t, source)
		check(t, w.WriteHeader(&tar.Header{Name: path[1:], Mode: 0o755, Size: int64(len(data))}))
		_, err = w.Write(data)
		check(t, err)
	}
	check(t, w.Close())
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{Env: []string{"PATH=/usr/bin:/bin"}},
	})
	check(t, err)
	image, err = mutate.AppendLayers(image, static.NewLayer(layer.Bytes(), types.DockerUncompressedLayer))
	check(t, err)
	check(t, tarball.WriteToFile(filepath.Join(dir, "etcd:latest.tar"), name.MustParseReference("etcd:latest"), image))
}

// The example job keeps its quorum through an update and through two drains at once, and regains it after all machines
// restart. The job's DNS names resolve for its own team, and reveal nothing to another team.
func TestEtcdIsOneJob(t *testing.T) { //nolint:paralleltest // it starts many daemons
	shared := t.TempDir()
	saveEtcdImage(t, shared)
	check(t, os.WriteFile(filepath.Join(shared, "etcd.hcl"), content(t, "../../examples/etcd.hcl"), 0o600))
	lan.RunMachines(t, shared, `cluster 3; teams shop other
		dev() { as shop-dev "$@"; }
		members() { dev job status etcd -o json | jq -r ".instances | map(select(.ready)) | sort_by(.index) | map(.$1) | join(\" \")"; }
		whole() { eventually '[ "$(members index)" = "0 1 2" ]'; }
		cat >client.hcl <<-'END'
		job "client" {
		  constraint "hostname" { is = "m1" }
		  task {
		    image = "etcd"
		    args  = ["busybox", "sleep", "10000"]
		    env   = { ETCDCTL_ENDPOINTS = "0.etcd:2379,1.etcd:2379,2.etcd:2379" }
		  }
		}
		END
		dev job run --var image=etcd shared/etcd.hcl
		dev job run client.hcl
		as other-dev job run client.hcl
		whole
		homes=$(members host)
		echo "machines: $(printf '%s\n' $homes | sort | xargs)"
		client() { dev exec client -- "$@"; }
		put() { eventually "client etcdctl put $1 kept"; }
		put before

		read -r id _ <<<"$(members id)"
		address=$(dev exec $id -- busybox hostname -i)
		hostname=$(dev exec $id -- busybox hostname)
		echo "own name: $(dev exec $id -- busybox sh -c 'echo $MEZZO_NAME')"
		for name in 0.etcd 0.etcd.shop.mezzo tasks.etcd $hostname; do client busybox nslookup -type=a $name | grep -x "Address: $address"; done
		client busybox nslookup $address | grep 'name ='
		for name in $address $hostname $hostname.shop.mezzo; do
			as other-dev exec client -- busybox sh -c "busybox nslookup $name 2>&1 || true" >answer
			grep "server can't find" answer
			lacks "name =|Address: $address" cat answer
		done

		# The watcher counts the members that listen.
		client busybox sh -c 'until [ -e /stop ]; do
			up=0
			for n in 0 1 2; do busybox nc -w 2 $n.etcd 2380 -e busybox true 2>/dev/null && up=$((up + 1)); done
			echo $up
			busybox sleep 0.2
		done' >seen &
		watcher=$!

		old=$(members id)
		dev job run --var image=etcd --var log_level=warn shared/etcd.hcl
		for id in $old; do [[ $(members id) != *$id* ]]; done
		put updated

		as admin agent drain m2
		put drained
		as admin agent drain m3 --move-timeout 5s 2>&1 || echo "the drain has failed"
		put refused
		as admin agent drain m3 >second 2>&1 &
		second=$!
		eventually 'grep "etcd keeps instance" second'
		put waiting
		as admin agent reactivate m2
		wait $second
		put drained-again
		as admin agent reactivate m3
		whole
		client busybox touch /stop
		wait $watcher
		echo "members that listened: $(sort -u seen | xargs)"

		for n in 1 2 3; do power_off $n; done
		for n in 1 2 3; do power_on $n; done
		launch 1 init
		for n in 2 3; do launch $n join; done
		put restarted
		whole
		[ "$(members host)" = "$homes" ]
		eventually 'client etcdctl endpoint health'
		echo "keys: $(client etcdctl get '' --prefix --keys-only | xargs)"`,
		`^machines: m1 m2 m3$`, `^own name: 0\.etcd\.shop\.mezzo$`, `name = 0\.etcd\.shop\.mezzo`, `^members that listened: 2 3$`,
		`^keys: before drained drained-again refused restarted updated waiting$`, `^the drain has failed$`,
		`time to move is over, and jobs-shop: etcd keeps instance \d until instance \d is ready; .* --now`, `the agent is deactivated`)
}
