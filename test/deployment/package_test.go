//go:build deployment

package deployment

import (
	"archive/zip"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// A package is installed and started. An upgrade restarts all daemons of a machine that was set up by hand, and keeps the task and
// the configuration. Removal ends everything.
func TestPackage(t *testing.T) {
	for format, commands := range map[string]struct{ install, remove string }{
		"deb": {"dpkg --install", "dpkg --purge"},
		"rpm": {"rpm --nodeps --upgrade", "rpm --erase"},
	} {
		t.Run(format, func(t *testing.T) {
			s := newSite(t)
			s.boot(format)
			s.on(1, commands.install+" /releases/1.0.0/*."+format+`
				systemctl enable --now mezzo-master mezzo-agent mezzo-jobs
				mezzo wait
				echo '# edited' >>/etc/mezzo/agent.hcl
				mv /etc/mezzo/policies/main.rego /etc/mezzo/policies/authz.rego; echo >>/etc/mezzo/policies/data.json; cp -r /etc/mezzo/policies /run/policies
				systemd-run --unit client mezzo run --name survivor --user mezzo-task -- 'exec sleep 10000'`)
			s.await("ssh -F ~/.ssh/config 10.0.0.1 pgrep -u mezzo-task sleep")
			pid := s.on(1, "pgrep -u mezzo-task sleep")

			s.on(1, commands.install+" /releases/1.1.0/*."+format+"; mezzo wait; grep edited /etc/mezzo/agent.hcl")
			s.on(1, "diff -r /run/policies /etc/mezzo/policies")
			s.expectRunning(1, "1.1.0", "master", "agent", "jobs")
			s.expect(s.on(1, "pgrep -u mezzo-task sleep"), pid, 1)
			s.expect(s.on(1, "mezzo ps"), "survivor.*RUNNING", 1)
			s.on(1, "mezzo run -- true")

			s.expect(s.on(1, commands.remove+" mezzo"), "keeping your data in /var/lib/mezzo", 1)
			s.on(1, "systemctl kill --signal KILL client || true")
			s.expect(s.on(1, "ps -e -o comm; find /usr /etc/systemd"), `(?m)mezzo|^sleep|^isolator|^authorizer`, 0)
		})
	}
}

// The image's master becomes the leader.
func TestImage(t *testing.T) {
	s := newSite(t)
	s.boot("image")
	s.on(1, `dpkg --install /releases/1.0.0/*.deb
		mkdir /images; cp /releases/1.1.0/*.image.tar /images/mezzo:1.1.0.tar
		sed -i 's|^master {|&\n listen = "127.0.0.1:6060"|' /etc/mezzo/master.hcl
		sed -i 's|:5050|:6060|; s|^agent {|&\n images { registry = "/images" }|' /etc/mezzo/agent.hcl
		systemctl start mezzo-master mezzo-agent
		mezzo --master 127.0.0.1:6060 wait
		systemd-run --unit mezzo-client mezzo --master 127.0.0.1:6060 run --user root --mem 512 --image mezzo:1.1.0
		mezzo wait --agents 0 --timeout 3m
		dpkg --remove mezzo`)
}

// The zip for Windows has the install script, and the files that the script and the agent need.
func TestWindowsZip(t *testing.T) {
	found, _ := filepath.Glob(filepath.Join(os.Getenv("MEZZO_RELEASES"), "1.0.0", "*_windows_amd64.zip"))
	if len(found) != 1 {
		t.Fatalf("found %q, want one zip", found)
	}
	archive, err := zip.OpenReader(found[0])
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	script, err := fs.ReadFile(archive, "mezzo/install.ps1")
	if err != nil {
		t.Fatal(err)
	}
	programs := regexp.MustCompile(`mezzo[\w-]*\.exe`).FindAllString(string(script), -1)
	for _, name := range append(programs, "mezzo.exe", "mezzo-fetch.exe", "authorizer-opa.exe", "isolator-windows.exe", "isolator-hcs.exe", "agent.hcl", "policies/main.rego") {
		if _, err := fs.Stat(archive, "mezzo/"+name); err != nil {
			t.Error(err)
		}
	}
}

// A build in another folder, at another time and with another umask gives the same bytes.
func TestReproducible(t *testing.T) {
	s := newSite(t)
	s.run(`cd $MEZZO_RELEASES/1.0.0; sha256sum --check SHA256SUMS
		grep -q pkg:golang/github.com/hashicorp/raft@ *.cdx.json
		cp -r $(realpath ~/checkout/bin)/.. ~/copy; cd ~/copy; rm -r bin; umask 077
		HOME=$2 make -s packages VERSION=v1.0.0
		diff dist/SHA256SUMS $MEZZO_RELEASES/1.0.0/SHA256SUMS`, os.Getenv("HOME"))
}
