//go:build linux

package apps

import (
	"archive/tar"
	"bytes"
	"io"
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
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// saveMonitoringImage builds an image around a program from a Debian package, and saves the image in dir. Like the official image,
// it has the program as its entrypoint, runs as nobody, and has a data folder. The last arguments name more files to copy from the package.
func saveMonitoringImage(t *testing.T, dir, as, program string, others ...string) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%v; run scripts/deps e2e", err)
		}
	}
	cache, err := os.UserCacheDir()
	check(err)
	unpacked := filepath.Join(cache, "mezzo-test", program)
	sources := map[string]string{"/bin/" + as: filepath.Join(unpacked, "usr/bin", program)}
	libraries, err := exec.CommandContext(t.Context(), "ldd", sources["/bin/"+as]).Output()
	check(err)
	for _, path := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
		sources[path] = path
	}
	for _, path := range others {
		sources[path] = filepath.Join(unpacked, path)
	}
	sources["/etc/passwd"] = cluster.Write(t, t.TempDir(), "passwd", "nobody:x:65534:65534:nobody:/home:/bin/false\n")
	var content bytes.Buffer
	w := tar.NewWriter(&content)
	check(w.WriteHeader(&tar.Header{Name: as + "/", Typeflag: tar.TypeDir, Mode: 0o755, Uid: 65534, Gid: 65534}))
	for path, source := range sources {
		data, err := os.ReadFile(source)
		check(err)
		check(w.WriteHeader(&tar.Header{Name: path[1:], Mode: 0o755, Size: int64(len(data))}))
		_, err = w.Write(data)
		check(err)
	}
	check(w.Close())
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content.Bytes())), nil })
	check(err)
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: runtime.GOOS, Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			User: "nobody", Entrypoint: []string{"/bin/" + as}, WorkingDir: "/" + as, Volumes: map[string]struct{}{"/" + as: {}},
		},
	})
	check(err)
	image, err = mutate.AppendLayers(image, layer)
	check(err)
	tag, err := name.NewTag(as + ":latest")
	check(err)
	check(tarball.WriteToFile(filepath.Join(dir, as+":latest.tar"), tag, image))
}

// alertReceivers starts a webhook and a mail server next to the cluster. They write what they receive to the files "hooked" and "mailed".
const alertReceivers = `
cat >receive.py <<-'END'
import http.server, socketserver, threading

class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        open("hooked", "ab", 0).write(self.rfile.read(int(self.headers["Content-Length"])) + b"\n")
        self.send_response(200)
        self.end_headers()

class Mail(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 test\r\n")
        in_data = False
        for line in self.rfile:
            open("mailed", "ab", 0).write(line)
            if not in_data or line == b".\r\n":
                in_data = line == b"DATA\r\n"
                self.wfile.write({b"DATA": b"354", b"QUIT": b"221"}.get(line[:4], b"250") + b" ok\r\n")

threading.Thread(target=socketserver.ThreadingTCPServer(("10.7.0.254", 2525), Mail).serve_forever).start()
socketserver.ThreadingTCPServer(("10.7.0.254", 8000), Hook).serve_forever()
END
python3 receive.py 2>/dev/null &
`

// One command installs monitoring on a new cluster. An alert about a crash loop reaches a webhook and a mail server.
// Only the job's own team can see the job's metrics for the last day.
func TestInstallMonitoring(t *testing.T) {
	shared := t.TempDir()
	saveMonitoringImage(t, shared, "prometheus", "prometheus")
	const templates = "/usr/share/prometheus/alertmanager/"
	saveMonitoringImage(t, shared, "alertmanager", "prometheus-alertmanager", templates+"default.tmpl", templates+"email.tmpl")
	lan.RunMachines(t, shared, alertReceivers+`
		cluster 1
		teams shop bank
		api() { curl -sS -m 30 --cacert ca.pem -u "$1:$(cat $1)" -w ' status %{http_code}\n' "https://10.7.0.1:$2"; }
		cat >jobs.hcl <<-'END'
		job "store/loop" {
		  restart { max_delay = "3s" }
		  task {
		    image   = "box"
		    command = "busybox sleep 1; exec busybox tail /dev/zero"
		    mem     = 32
		  }
		}
		job "store/web" {
		  task {
		    image   = "box"
		    command = "exec busybox sleep 1000"
		  }
		}
		END
		as shop-dev job run --detach jobs.hcl
		echo before: $(api shop-dev 5055/v1/day/store/web)

		refused 'only an administrator can install monitoring' as shop-dev install monitoring --yes
		refused 'webhook must be a URL' as admin install monitoring --yes --set webhook=10.7.0.254
		refused 'set smtp=HOST:PORT, mail_to and mail_from' as admin install monitoring --yes --set smtp=10.7.0.254:2525
		as admin install monitoring --yes --set image=prometheus --set alertmanager_image=alertmanager --set machines=m1 \
			--set interval=3s --set size=512MiB --set mem=300 --set 'webhook=http://10.7.0.254:8000/#: "x"' \
			--set smtp=10.7.0.254:2525 --set smtp_tls=false --set mail_to=ops@shop.test --set mail_from=mezzo@shop.test
		as admin job status --team mezzo-monitoring monitoring
		as admin forward --until-input-ends --team mezzo-monitoring monitoring 9090:9090 < <(sleep 1000) >/dev/null 2>&1 &
		ask() { curl -fsS -m 30 http://127.0.0.1:9090/api/v1/query --data-urlencode "query=$1" | jq -e '.data.result | length > 0'; }
		eventually "ask 'count(count by (daemon) (up == 1)) == 3'"
		eventually 'grep MezzoCrashLoop hooked && grep "Subject:.*MezzoCrashLoop" mailed'
		jq -r '.alerts[].labels | select(.alertname == "MezzoCrashLoop") | "alert: \(.team) \(.job_name)"' hooked

		day() { api shop-dev 5050/ui/jobs/v1/day/$1 | sed 's/ status 200$//' | jq -e ".series | $2"; }
		eventually "day store/loop '.failures[-1].value >= 3 and .kills_memory[-1].value >= 3'"
		eventually "day store/web '.mem[-1].value > 0 and .cpus and .failures[-1].value == 0'"
		echo other team: $(api bank-dev '5055/v1/day/store/web?team=shop')
		echo same name: $(api bank-dev 5055/v1/day/store/web)
		api shop-dev 5055/metrics | grep '^mezzo_jobs_kills_total.*store/loop.*memory'
		echo leaked: $(api bank-dev 5055/metrics | grep -c -e store/ -e monitoring)

		address=$(as admin job status --team mezzo-monitoring monitoring -o json | jq -r '.instances[0].ip')
		for port in 9090 9093; do
			refused 'refused' as shop-dev exec store/web -- busybox timeout 10 busybox wget -qO- http://$address:$port/-/ready
		done
		refused 'member|may not' as shop-dev forward --until-input-ends --team mezzo-monitoring monitoring 0:9090 </dev/null
		refused 'member' as shop-dev job status --team mezzo-monitoring monitoring
		key=$(on 1 sed -n 's/^cluster_key_file *= *"\(.*\)"/\1/p' $dir/jobs.hcl)
		on 1 sh -c "cd $dir; cat $key" | python3 -c 'import hmac, sys
print(hmac.new(sys.stdin.read().split()[0].encode(), b"mezzo scheduler login v1\0mezzo-metrics", "sha256").hexdigest())' >mezzo-metrics
		echo login: $(for path in 5050/metrics 5055/metrics 5050/flags 5055/v1/backup '5055/v1/jobs/store/web?team=shop'; do
			api mezzo-metrics $path | tail -n 1 | sed 's/.* status //'
		done)

		echo 'team "default" { members = ["admin"] }' >>teams.hcl
		as admin team apply --yes --prune teams.hcl
		as admin job status

		power_on 2
		serve 2 join $(on 1 mezzo cluster token --master) >/dev/null
		eventually "ask 'count(up == 1) == 6'"
		eventually 'curl -fsS http://127.0.0.1:9090/api/v1/status/config | grep 10.7.0.2:5050/prometheus-targets'

		then=$(date +%s)
		as admin job restart --team mezzo-monitoring monitoring
		eventually "ask 'up @ $then'"
		eventually "day store/loop '[.failures[].value] | add >= 3'"`,
		`^before: \{"monitored":false\} status 200$`, `^alert: shop store/loop$`, `^other team: .* status 40[34]$`,
		`^same name: .* status 404$`, `^leaked: 0$`, `^login: 200 200 403 403 40[34]$`)
}
