//go:build linux

package apps

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// saveMonitoringImages saves the images "prometheus" and "alertmanager" in dir. They trust the certificate mail.pem, which goes there too.
func saveMonitoringImages(t *testing.T, dir string) {
	t.Helper()
	certify := exec.CommandContext(t.Context(), "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=mail",
		"-addext", "subjectAltName=IP:10.7.0.254", "-keyout", "mail.key", "-out", "mail.pem")
	certify.Dir = dir
	if out, err := certify.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	saveMonitoringImage(t, dir, "prometheus")
	saveMonitoringImage(t, dir, "alertmanager")
}

// saveMonitoringImage builds an image around a program. Like the official image, it has the program as its entrypoint, runs as
// nobody, and has a data folder.
func saveMonitoringImage(t *testing.T, dir, as string) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%v; run scripts/deps monitoring", err)
		}
	}
	cache, err := os.UserCacheDir()
	check(err)
	sources := map[string]string{
		"/bin/" + as:                         filepath.Join(cache, "mezzo-test/monitoring", as),
		"/etc/passwd":                        cluster.Write(t, t.TempDir(), "passwd", "nobody:x:65534:65534:nobody:/home:/bin/false\n"),
		"/etc/ssl/certs/ca-certificates.crt": filepath.Join(dir, "mail.pem"),
	}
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

// runMonitored runs a script after testdata/monitoring/prelude.sh, which starts a webhook and a mail server next to the cluster.
func runMonitored(t *testing.T, shared, script string, want ...string) {
	t.Helper()
	saveMonitoringImages(t, shared)
	receivers, err := os.ReadFile("testdata/monitoring/receive.py")
	if err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, shared, "receive.py", string(receivers))
	t.Log(lan.RunMachines(t, shared, lan.Source(t, "testdata/monitoring/prelude.sh")+script, want...))
}

// When the machine of either copy dies, the other copy sends one alert about that, and still draws the last day.
func TestAlertsSurviveAMachine(t *testing.T) {
	t.Parallel()
	runMonitored(t, t.TempDir(), lan.Source(t, "testdata/monitoring/machines.sh"),
		`^without m2: MezzoMachineDown m2$`, `^without m1: MezzoNoLeader,MezzoSchedulerNoLeader$`)
}

// The front door's metrics reach a job's page and its alerts. An administrator adds a rule and a target. Each team gets only its
// own alerts, although a target claims to be another team's.
func TestAlertsOfTeams(t *testing.T) {
	t.Parallel()
	shared := t.TempDir()
	lan.SaveHAProxyImage(t, shared)
	runMonitored(t, shared, lan.Source(t, "testdata/monitoring/teams.sh"), `names the team shpo, which doesn't exist`,
		`^shop: MezzoRouteErrors shop store/web$`, `^bank: Unbalanced bank$`, `^mail: Greeting$`,
		`^ops: Greeting mail,MezzoRouteErrors shop store/web,Unbalanced bank$`)
}

// Monitoring from the release gets its second copy, and keeps its metrics and its settings.
func TestUpgradeMonitoring(t *testing.T) {
	t.Parallel()
	source, err := exec.CommandContext(t.Context(), "git", "show", recorded.Release+":frameworks/jobs/catalog/monitoring.hcl").Output()
	if err != nil {
		t.Fatal(err)
	}
	shared := t.TempDir()
	cluster.Write(t, shared, "release.hcl", string(source))
	runMonitored(t, shared, lan.Source(t, "testdata/monitoring/upgrade.sh"), `^all steps have passed$`)
}

// One command installs monitoring on a new cluster. An alert about a crash loop reaches a webhook, and a mail server on port 465.
// Only the job's own team can see the job's metrics for the last day.
func TestInstallMonitoring(t *testing.T) {
	runMonitored(t, t.TempDir(), `
		cluster 1
		teams shop bank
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
		as admin install monitoring --yes "${small[@]}" --set machines=m1 --set 'webhook=http://10.7.0.254:8000/ops#: "x"' \
			--set smtp=10.7.0.254:465 --set mail_to=ops@shop.test --set mail_from=mezzo@shop.test
		monitoring status | grep 'is deployed, 1 of 1 ready'
		as admin status
		as admin forward --until-input-ends --team mezzo-monitoring monitoring 9090:9090 < <(sleep 1000) >/dev/null 2>&1 &
		ask() { curl -fsS -m 30 http://127.0.0.1:9090/api/v1/query --data-urlencode "query=$1" | jq -e '.data.result | length > 0'; }
		eventually "ask 'count(count by (daemon) (up{daemon!=\"status\"} == 1)) == 3'"
		eventually 'grep MezzoCrashLoop hook-ops && grep "Subject:.*MezzoCrashLoop" mailed'
		jq -r '.alerts[].labels | select(.alertname == "MezzoCrashLoop") | "alert: \(.team) \(.job_name)"' hook-ops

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
		eventually "ask 'count(up{daemon!=\"status\"} == 1) == 6'"
		eventually 'curl -fsS http://127.0.0.1:9090/api/v1/status/config | grep 10.7.0.2:5050/prometheus-targets'

		then=$(date +%s)
		as admin job restart --team mezzo-monitoring monitoring
		eventually "ask 'up @ $then'"
		eventually "day store/loop '[.failures[].value] | add >= 3'"`,
		`^before: \{"monitored":false\} status 200$`, `^alert: shop store/loop$`, `^other team: .* status 40[34]$`,
		`^same name: .* status 404$`, `^leaked: 0$`, `^login: 200 200 403 403 40[34]$`)
}
