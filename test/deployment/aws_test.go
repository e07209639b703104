//go:build deployment

package deployment

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// cloud serves a folder as S3 and as EC2's metadata service. Each instance's metadata is in a folder named after its address.
type cloud string

func (c cloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	instance, _, _ := net.SplitHostPort(r.RemoteAddr)
	_, key, _ := strings.Cut(r.URL.Path[1:], "/") // without the API's version
	file := filepath.Join(string(c), instance, key)
	entries, err := os.ReadDir(file)
	switch {
	case r.Host != "169.254.169.254":
		http.ServeFile(w, r, filepath.Join(string(c), r.URL.Path))
	case key == "api/token":
		fmt.Fprint(w, "token")
	case r.Header.Get("X-aws-ec2-metadata-token") != "token":
		w.WriteHeader(http.StatusUnauthorized)
	case err != nil:
		http.ServeFile(w, r, file)
	default:
		for _, entry := range entries {
			fmt.Fprintln(w, entry.Name()+map[bool]string{true: "/"}[entry.IsDir()])
		}
	}
}

// raiseCPUWeight puts the tests' cgroup ahead of other work, for the rest of the run. Emulated machines are slow, but have real clocks.
// If they also have to wait for a CPU, their plugins miss the time limits for starting and for health checks.
func raiseCPUWeight(t *testing.T) {
	t.Helper()
	file, weight := "/sys/fs/cgroup/cpu/cpu.shares", "20480" // 20 times the default
	if _, err := os.Stat(file); err != nil {
		file, weight = "/sys/fs/cgroup/cpu.weight", "2000"
	}
	if err := os.WriteFile(file, []byte(weight), 0); err != nil {
		t.Logf("the CPU weight can't be raised, so this test needs an idle machine: %v", err)
	}
}

// Debian's cloud-init turns three virtual machines into a cluster. Its tasks can't reach the metadata service, and no disk has the group's token.
func TestAWS(t *testing.T) {
	raiseCPUWeight(t)
	s := newSite(t)
	folder := t.TempDir()
	listener, err := net.Listen("tcp", ":80") // the tests have a network namespace of their own
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() { _ = http.Serve(listener, cloud(folder)) }()

	s.run(`export CLOUD=$2 BUCKET=bucket AMI=ami-1 KEY_NAME=key SUBNET=subnet-1 SECURITY_GROUP=sg-1
		ip address add 169.254.169.254/32 dev cluster
		ssh() { command ssh -F ~/.ssh/config "$@"; }
		mkfs.ext4 -q -d $MEZZO_DEBIAN $CLOUD/disk 4G
		debugfs -w -R 'rm /etc/resolv.conf' $CLOUD/disk # cloud-init would wait over a minute for a name server that isn't there
		printf '%s\n' 'interface cluster' 'start 10.0.0.100' 'end 10.0.0.100' "lease_file $HOME/leases" "pidfile $HOME/dhcp.pid" \
			'option subnet 255.255.255.0' 'option router 10.0.0.254' \
			'static_lease 02:00:00:00:00:05 10.0.0.5' 'static_lease 02:00:00:00:00:06 10.0.0.6' \
			'static_lease 02:00:00:00:00:07 10.0.0.7' >~/dhcp.conf`, folder)
	s.start("busybox udhcpd -f ~/dhcp.conf 2>/dev/null")
	defer func() {
		if logs := s.run("kill $(cat $CLOUD/*.pid); for log in $CLOUD/*.log; do grep -aE 'mezzo|WARNING' $log | tail -n 15; done"); t.Failed() {
			t.Log(logs)
		}
	}()

	s.follow("Start the first master")
	s.follow("Add instances")
	s.follow("Add an autoscaling group")
	s.run(`aws ec2 run-instances --private-ip-address 10.0.0.7 --user-data file://$HOME/aws/group.yml --image-id $AMI --instance-type m7i.large
		bin/mezzo wait --agents 3 --timeout 15m`)
	s.expect(s.run("bin/mezzo agents -o json"), `eu-west-1a|m7i\.large`, 6)
	s.expect(s.run("ssh admin@10.0.0.7 'sudo grep -rlsFf - /etc /root /tmp /var/lib/cloud /var/lib/mezzo /var/log; echo searched' <$CLOUD/group-token"), "^searched\n$", 1)
	s.expect(s.run("ssh admin@10.0.0.5 sudo cat /var/log/cloud-init-output.log"), `mezzo-agent\.[0-9a-f]{12}\.`, 0)
	s.expect(s.run(strings.Replace(runJob, "mezzo", "bin/mezzo", 1)), "once: run 1 succeeded", 1)
	const ask = ` -- 'curl -s -X PUT http://169.254.169.254/latest/api/token; echo " curl: $?"'`
	s.expect(s.run("bin/mezzo run --user root"+ask), "token curl: 0", 1)
	s.expect(s.run("bin/mezzo run --user mezzo-task"+ask), "curl: 7", 1)
}
